package main

import (
	"fmt"
	"net/netip"
	"strings"
)

// A name that begins with "!" marks a case in which the server is stricter than Go.
type named struct{ name, der string }

func commonName(tag byte, value string) string {
	return cn("admin") + der(0x31, attribute("\x03", der(tag, value)))
}

var subjects = []named{
	{"two common names", cn("admin") + cn("jane")},
	{"an empty last common name", cn("admin") + cn("")},
	{"an empty part", cn("admin") + der(0x31) + org("system:masters") + cn("jane")},
	{"an unsorted part", der(0x31, attribute("\x03", der(0x0c, "zoe")), attribute("\x03", der(0x0c, "a")))},
	{"one group twice in a part", der(0x31, strings.Repeat(attribute("\x0a", der(0x0c, "a")), 2)) + cn("b")},
	{"a part that is no set", cn("admin") + seq() + cn("jane")},
	{"an attribute without a value", cn("admin") + der(0x31, attribute("\x03")) + cn("jane")},
	{"!an attribute with two values", der(0x31, attribute("\x03", der(0x0c, "a"), der(0x0c, "b")))},
	{"a padded type", cn("admin") + der(0x31, attribute("\x80\x03", der(0x0c, "jane")))},
	{"a padded length", cn("admin") + der(0x31, attribute("\x03", "\x0c\x81\x01a"))},
	{"a cut part", cn("admin") + "\x31\x05"},
	{"printable", commonName(0x13, "a*&b")},
	{"not printable", commonName(0x13, "a_b")},
	{"teletex", commonName(0x14, "j\xfcrg")},
	{"IA5", commonName(0x16, "a@b")},
	{"not IA5", commonName(0x16, "\xc3\xbc")},
	{"numeric", commonName(0x12, "1 2")},
	{"not numeric", commonName(0x12, "a")},
	{"not UTF-8", commonName(0x0c, "\xff")},
	{"a zero byte", commonName(0x0c, "admin\x00jane")},
	{"BMP", commonName(0x1e, "\x00j\x20\xac\x00\x00")},
	{"odd BMP", commonName(0x1e, "\x00j\x00")},
	{"BMP with surrogates", commonName(0x1e, "\xd8\x3d\xde\x00")},
	{"BMP with a noncharacter", commonName(0x1e, "\xff\xfe")},
	{"!universal", commonName(0x1c, "\x00\x00\x00j")},
	{"!visible", commonName(0x1a, "jane")},
	{"!general", commonName(0x1b, "jane")},
	{"!a constructed string", commonName(0x2c, der(0x0c, "jane"))},
}

func email(name string) string { return der(0x81, name) }
func dns(name string) string   { return der(0x82, name) }
func uri(name string) string   { return der(0x86, name) }

// An address, or a network and its mask.
func ip(addresses ...string) string {
	var octets []byte
	for _, address := range addresses {
		octets = append(octets, netip.MustParseAddr(address).AsSlice()...)
	}
	return der(0x87, string(octets))
}

const (
	clientAuth = "\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x02"
	serverAuth = "\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x01"
	anyPolicy  = "\x06\x04\x55\x1d\x20\x00"
	one, two   = "\x06\x02\x2a\x01", "\x06\x02\x2a\x02"
)

type cases []verdict

var root = cert{name: "r", by: "r", extensions: isCA}

// The last certificate is the root.
func (all *cases) add(name string, chain ...cert) *verdict {
	c := verdict{Name: name, Stricter: strings.HasPrefix(name, "!"), Roots: [][]byte{chain[len(chain)-1].der()}}
	for _, link := range chain[:len(chain)-1] {
		c.Chain = append(c.Chain, link.der())
	}
	*all = append(*all, c)
	return &(*all)[len(*all)-1]
}

func (all *cases) leaf(name string, leaf cert) *verdict {
	leaf.name, leaf.by = "jane", "r"
	return all.add(name, leaf, root)
}

// A chain with these extensions, from the leaf to the root.
func (all *cases) path(name string, extensions ...string) {
	var chain []cert
	for i, own := range extensions {
		if i > 0 && !strings.Contains(own, oid("\x55\x1d\x13")) {
			own += isCA
		}
		chain = append(chain, cert{name: fmt.Sprint(i), by: fmt.Sprint(min(i+1, len(extensions)-1)), extensions: own})
	}
	all.add(name, chain...)
}

func chains() []verdict {
	var all cases
	for _, s := range subjects {
		all.leaf("subject: "+s.name, cert{subject: s.der}).Stricter = s.name[0] == '!'
	}
	all.fields()
	all.extensions()
	all.issuers()
	all.names()
	all.policies()
	return all
}

func (all *cases) fields() {
	version := func(number string) string { return der(0xa0, der(2, number)) }
	all.leaf("version 1", cert{version: absent})
	all.leaf("version 1, spelled out", cert{version: version("\x00")})
	all.leaf("version 2 with unique IDs", cert{version: version("\x01"), uniqueIDs: "\x81\x01\x00\x82\x01\x00"})
	all.leaf("version 4", cert{version: version("\x03")})
	all.leaf("a negative version", cert{version: version("\xff")})
	all.leaf("!version 1 with extensions", cert{version: absent, extensions: ext(37, seq(serverAuth))})
	for _, serial := range []string{"", "\x00", "\x00\x01", "\x00\x80", "\x80", strings.Repeat("\x01", 40)} {
		all.leaf(fmt.Sprintf("serial %x", serial), cert{serial: der(2, serial)})
	}
	for _, time := range []string{
		"500101000000Z", "2001010000Z", "200101000000+0130", "200101000000+0000", "300101003000+0100",
		"291231233000-0100", "200230000000Z", "200101000060Z", "200101240000Z", "200101000000", "20010100000aZ",
		"00010101000000Z", "20200101000000.5Z", "20200101000000", "20300101000000Z", "20300101000001Z",
	} {
		tag := byte(0x17)
		if digits := strings.IndexAny(time+"Z", "Z+-."); digits == 14 {
			tag = 0x18
		}
		all.leaf("valid from "+time, cert{validity: der(tag, time) + der(0x18, "99991231235959Z")})
	}
	all.leaf("!three times", cert{validity: der(0x17, "200101000000Z") + strings.Repeat(der(0x17, "490101000000Z"), 2)})
	all.leaf("two algorithms", cert{outerAlgorithm: seq(oid("\x2b\x65\x70"), null)})
	all.leaf("Ed25519 with parameters", cert{algorithm: seq(oid("\x2b\x65\x70"), null)})
	all.leaf("another key's algorithm", cert{algorithm: seq(oid("\x2a\x86\x48\xce\x3d\x04\x03\x02"))})
	all.leaf("!data after the extensions", cert{afterExtensions: null})
	all.leaf("!two lists of extensions", cert{extensions: absent, afterExtensions: der(0xa3, seq(isCA))})
	all.leaf("!data after the signature", cert{afterTheSignature: null})
	last := all.leaf("data after the certificate", cert{})
	last.Chain[0] = append(last.Chain[0], 0)
	rsa, ec := oid("\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01"), oid("\x2a\x86\x48\xce\x3d\x02\x01")
	numbers := func(first, exponent string) string {
		return der(3, "\x00", seq(der(2, first, strings.Repeat("\xff", 256)), der(2, exponent)))
	}
	for _, k := range []named{
		{"RSA", seq(rsa, null) + numbers("\x00", "\x03")},
		{"RSA without NULL", seq(rsa) + numbers("\x00", "\x03")},
		{"a negative modulus", seq(rsa, null) + numbers("\x80", "\x03")},
		{"the exponent 0", seq(rsa, null) + numbers("\x00", "\x00")},
		{"no point on the curve", seq(ec, oid("\x2a\x86\x48\xce\x3d\x03\x01\x07")) + der(3, "\x00\x04", strings.Repeat("a", 64))},
		{"an unknown curve", seq(ec, one) + der(3, "\x00\x04")},
		{"a short Ed25519 key", signedWith + der(3, "\x00a")},
		{"an unknown type of key", seq(one) + der(3, "\x00a")},
	} {
		all.leaf(k.name, cert{key: seq(k.der)})
	}
}

func (all *cases) extensions() {
	access := oid("\x2b\x06\x01\x05\x05\x07\x01\x01")
	for _, e := range []named{
		{"an empty list", absent},
		{"twice", ext(99, null) + ext(99, null)},
		{"a padded OID", seq(oid("\x55\x1d\x80\x25"), der(4, seq(serverAuth)))},
		{"an OID with a large arc", seq(oid("\x69\x88\x80\x80\x80\x00"), der(4))},
		{"an OID with an arc of 31 bits", seq(oid("\x69\x87\x80\x80\x80\x00"), der(4))},
		{"not critical, spelled out", seq(one, "\x01\x01\x00", der(4))},
		{"critical as 1", seq(one, "\x01\x01\x01", der(4))},
		{"unknown and critical", critical(99, null)},
		{"a broken one before a restriction", seq(one) + ext(37, seq(serverAuth))},
		{"!two values", seq(one, der(4), der(4))},
		{"a critical key ID", critical(14, der(4, "a"))},
		{"a broken key ID", ext(14, null)},
		{"an authority key ID with a serial", ext(35, seq(der(0x80, "a"), der(0xa1, der(0xa4, seq())), der(0x82, "a")))},
		{"a critical authority key ID", critical(35, seq())},
		{"a broken authority key ID", ext(35, null)},
		{"authority access", seq(access, der(4, seq(seq(one, uri("a")))))},
		{"critical authority access", seq(access, yes, der(4, seq()))},
		{"broken authority access", seq(access, der(4, seq(null)))},
		{"a distribution point", critical(31, seq(seq(der(0xa0, der(0xa0, uri("a"))))))},
		{"a relative distribution point", ext(31, seq(seq(der(0xa0, der(0xa1)))))},
		{"a broken distribution point", ext(31, seq(null))},
		{"a key usage with padding", ext(15, der(3, "\x07\x81"))},
		{"no purposes", ext(37, seq())},
		{"an unknown purpose", ext(37, seq(one))},
		{"any purpose", ext(37, seq(oid("\x55\x1d\x25\x00")))},
		{"a broken purpose at the end", ext(37, seq(clientAuth, null))},
		{"!data after the purposes", ext(37, seq(clientAuth), null)},
		{"no names", ext(17, seq())},
		{"no names, critical", critical(17, seq())},
		{"only another type of name, critical", critical(17, seq(der(0xa0, one)))},
		{"a cut name at the end", ext(17, seq(dns("a"), "\x82\x05"))},
		{"a name with a long tag", ext(17, seq("\x9f\x20\x00"))},
		{"a name that is not ASCII", ext(17, seq(dns("\xc3\xbc")))},
		{"an address of five bytes", ext(17, seq(der(0x87, "abcde")))},
		{"a policy twice", ext(32, seq(seq(one), seq(one)))},
		{"a policy with a large arc and a qualifier", ext(32, seq(seq(oid("\x69\x88\x80\x80\x80\x80\x00"), seq(seq(one)))))},
		{"a broken policy", ext(32, seq(null))},
		{"a broken mapping", ext(33, seq(seq(one)))},
		{"broken policy constraints", ext(36, seq(der(0x80)))},
		{"a broken inhibitAnyPolicy", ext(54, null)},
	} {
		all.leaf(e.name, cert{extensions: e.der})
	}
	for _, text := range []string{
		"", "a", "urn:a:%", "a:b/c", "1:a", ":a", "/a:b", "//a", "a://b/c d", "a://b c", "a://b/%zz", "a://b?%zz",
		"a://b#%z", "a://b.", "a://b..c", "a://b:x", "a://b:", "a://u:p@b", "a://u u@b", "a://[::1]:1", "a://[b]",
		"a://%62", "a://b\\c", "a://b/\n", "a:///b",
	} {
		all.leaf("the URI "+text, cert{extensions: ext(17, seq(uri(text)))})
	}
	for _, c := range [][2]string{
		{dns("A.example"), "a.example."}, {dns("a.example."), "a.example"},
		{dns("*.example"), "a.example"}, {dns("*.example"), "a.b.example"}, {dns("a*.example"), "ab.example"},
		{dns("*"), "a"}, {dns("10.0.0.1"), "10.0.0.1"}, {ip("::ffff:10.0.0.1"), "10.0.0.1"},
		{ip("10.0.0.1"), "::ffff:10.0.0.1"}, {der(0xa2, "a"), "a"},
	} {
		all.leaf(fmt.Sprintf("%q for %s", c[0], c[1]), cert{extensions: ext(17, seq(c[0]))}).Host = c[1]
	}
	all.leaf("!a dot at the end of both name and host", cert{extensions: ext(17, seq(dns("a.b.")))}).Host = "a.b."
}

func (all *cases) issuers() {
	length := func(number string) string { return ext(19, seq(yes, der(2, number))) }
	for _, e := range []named{
		{"path length 0", length("\x00")},
		{"path length 1", length("\x01")},
		{"a negative path length", length("\xff")},
		{"a path length of 33 bits", length("\x01\x00\x00\x00\x00")},
		{"a path length of 65 bits", length("\x01" + strings.Repeat("\x00", 8))},
		{"CA as 1", ext(19, seq("\x01\x01\x01"))},
		{"no CA, spelled out", ext(19, seq("\x01\x01\x00"))},
		{"!data before the path length", ext(19, seq(yes, null, der(2, "\x00")))},
		{"no key usages", ext(15, der(3, "\x00"))},
		{"only the ninth key usage", ext(15, der(3, "\x07\x00\x80"))},
		{"only a tenth key usage", ext(15, der(3, "\x06\x00\x40"))},
		{"signing in the padding", ext(15, der(3, "\x07\x84"))},
		{"for clients", ext(37, seq(clientAuth))},
		{"for servers", ext(37, seq(serverAuth))},
		{"unknown and critical", critical(99)},
	} {
		all.path(e.name+" in an intermediate", "", e.der, "")
		all.path(e.name+" in a root", "", "", e.der)
	}
	all.path("20 intermediates", make([]string, 22)...)
	leaf, ca := cert{name: "jane", by: "i"}, cert{name: "i", by: "r", extensions: isCA}
	expired, forged, version2 := ca, ca, cert{name: "i", by: "r", version: "\xa0\x03\x02\x01\x01"}
	expired.validity = der(0x17, "200101000000Z") + der(0x17, "210101000000Z")
	forged.by, forged.issuer = "stranger", cn("r")
	all.add("an expired copy first", leaf, expired, ca, root)
	all.add("a forged copy first", leaf, forged, ca, root)
	all.add("only a forged copy", leaf, forged, root)
	all.add("the root is sent too", leaf, root, ca, root)
	all.add("a broken certificate beside the chain", leaf, ca, cert{serial: null}, root)
	all.add("a version 2 intermediate", leaf, version2, root)
	all.add("a version 2 root", leaf, version2)
	all.add("a loop", leaf, cert{name: "i", by: "j", extensions: isCA}, cert{name: "j", by: "i", extensions: isCA}, root)
	all.add("a new key under the same name", cert{name: "jane", by: "new", issuer: cn("r")},
		cert{name: "new", by: "r", subject: cn("r"), extensions: isCA}, root)
	all.leaf("an issuer in another string type", cert{issuer: der(0x31, attribute("\x03", der(0x13, "r")))})
}

func (all *cases) names() {
	both := func(mark, base string, names ...string) {
		for _, name := range names {
			for tag, how := range []string{"permitted", "excluded"} {
				constraint := critical(30, seq(der(0xa0+byte(tag), seq(base))))
				all.path(fmt.Sprintf("%s%q, with %q %s", mark, name, base, how), ext(17, seq(name)), constraint)
			}
		}
	}
	both("", dns("a.b"), dns("a.b"), dns("X.A.b"), dns("xa.b"), dns("x.a.b."), dns(".a.b"), dns("x..c"), dns("x y"),
		dns("*.b"), dns("*x.b"), dns(""), email("nobody"), uri("urn:a"), ip("10.0.0.1"), der(0xa2, dns("a.b")))
	both("", dns(".a.b"), dns("a.b"), dns("x.a.b"), dns("*.a.b"))
	both("", email("a.b"), email("j@a.b"), email("j@x.a.b"), email("j@a.b."), email("j@c@a.b"), email("\"j@c\"@a.b"))
	both("", email("j@a.b"), email("j@A.b"), email("J@a.b"), email("\"j\"@a.b"), email("\\j@a.b"), email("j.@a.b"), email("\"j@a.b"))
	both("", uri("a.b"), uri("s://a.b/x"), uri("s://u@X.a.b:1"), uri("s://a.b.:1"), uri("s://a.b@c"), uri("s://c#@a.b"),
		uri("//a.b"), uri("s:a.b"), uri("s://10.0.0.1"), uri("s://[::1]"))
	both("", ip("10.0.0.0", "255.128.0.0"), ip("10.127.0.1"), ip("10.128.0.1"), ip("::1"))
	both("!", ip("10.0.0.0", "255.128.0.0"), ip("::ffff:10.0.0.1"))
	both("", ip("::", "::"), ip("::1"), ip("10.0.0.1"))
	for _, base := range []string{
		dns(""), dns("."), dns("a.b."), dns("..b"), dns("\xc3\xbc"), email("@b"), uri("10.0.0.1"),
		ip("10.0.0.0", "255.0.255.0"), ip("10.0.0.0"), der(0xa4, seq(cn("0"))), dns("a.b") + der(0x80, "\x00"), "",
	} {
		both("", base, dns("a.b"))
	}
	only := func(bases ...string) string { return ext(30, seq(der(0xa0, bases...))) }
	names := ext(17, seq(dns("a")))
	all.path("no subtrees", names, only())
	all.path("a directory name that is not critical", names, only(seq(der(0xa4, seq(cn("x"))))))
	all.path("a broken subtree at the end", names, only(seq(dns("a")), null))
	all.path("excluded before permitted", names, ext(30, seq(der(0xa1, seq(dns("b"))), der(0xa0, seq(dns("c"))))))
	all.path("an intermediate's name", "", names, only(seq(dns("b"))))
	all.path("a CA's own name", "", names+only(seq(dns("b"))), "")
	all.path("permitted by one CA of two", names, only(seq(dns("a"))), only(seq(dns("b"))))
}

func (all *cases) policies() {
	has := func(policy string) string { return ext(32, seq(seq(policy))) }
	maps := func(from, to string) string { return ext(33, seq(seq(from, to))) }
	require := func(skipped string) string { return ext(36, seq(der(0x80, skipped))) }
	now, noAny := require("\x00"), ext(54, der(2, "\x00"))
	for skipped := range 4 {
		all.path(fmt.Sprint("a policy is required after ", skipped), "", "", require(string(rune(skipped))), "")
	}
	all.path("the root requires a policy", "", now)
	all.path("the leaf requires a policy", now, "")
	all.path("the same policy", has(one), has(one)+now, "")
	all.path("another policy", has(two), has(one)+now, "")
	all.path("any policy above", has(two), has(anyPolicy)+now, "")
	all.path("any policy below", has(anyPolicy), has(one)+now, "")
	all.path("any policy is inhibited", has(anyPolicy), has(one)+now+noAny, "")
	all.path("any policy is inhibited in between", has(one), has(anyPolicy), has(one)+now+noAny, "")
	all.path("a mapped policy", has(two), has(one)+now+maps(one, two), "")
	all.path("a policy that is mapped away", has(one), has(one)+now+maps(one, two), "")
	all.path("a mapping below any policy", has(one), has(anyPolicy)+now+maps(one, two), "")
	all.path("a mapping to any policy", has(one), has(one)+maps(one, anyPolicy), "")
	all.path("an inhibited mapping", has(two), has(one)+maps(one, two),
		has(one)+ext(36, seq(der(0x80, "\x00"), der(0x81, "\x00"))), "")
}
