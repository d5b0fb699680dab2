package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
)

const label = "CERTIFICATE REQUEST"

func request(subject, attributes, by string) string {
	message := seq("\x02\x01\x00", seq(subject), publicKey("jane"), attributes)
	return block(label, sign(message, by, signedWith))
}

func requests() (all []verdict) {
	add := func(name, text string) {
		all = append(all, verdict{Name: name, Request: text, Stricter: strings.HasPrefix(name, "!")})
	}
	none := der(0xa0)
	for _, s := range subjects {
		add(s.name, request(s.der, none, "jane"))
	}
	asking := func(extensions ...string) string {
		return seq(oid("\x2a\x86\x48\x86\xf7\x0d\x01\x09\x0e"), der(0x31, seq(extensions...)))
	}
	names := ext(17, seq(dns("a")))
	for _, a := range []named{
		{"a name", der(0xa0, asking(names))},
		{"no extensions", der(0xa0, asking())},
		{"a password", der(0xa0, seq(oid("\x2a\x86\x48\x86\xf7\x0d\x01\x09\x07"), der(0x31, der(0x0c, "a"))))},
		{"names twice", der(0xa0, asking(names, names))},
		{"names in two attributes", der(0xa0, asking(names), asking(names))},
		{"a short address", der(0xa0, asking(ext(17, seq(der(0x87, "abc")))))},
		{"no attributes", ""},
		{"!data after the attributes", none + null},
		{"!a broken attribute", der(0xa0, null)},
	} {
		add(a.name, request(cn("jane"), a.der, "jane"))
	}
	add("signed by another key", request(cn("jane"), none, "other"))

	plain, masters := request(cn("jane"), none, "jane"), request(org("system:masters"), none, "jane")
	add("two requests", masters+plain)
	add("text around it", "Subject: jane\n"+plain+"The end")
	add("CRLF", strings.ReplaceAll(plain, "\n", " \r\n"))
	add("no last line feed", strings.TrimSpace(plain))
	add("a key first", block("PRIVATE KEY", []byte("a"))+plain)
	add("the old label", strings.ReplaceAll(plain, label, "NEW "+label))
	add("another label at the end", strings.Replace(plain, "END "+label, "END A", 1))
	add("a byte order mark", "\ufeff"+plain)
	add("!an indented request first", " "+plain+masters)
	add("!a request in an end line", "\n-----END "+masters+plain)
	add("!a broken request first", strings.Replace(plain, "\n", "\n\u00a0", 1)+masters)
	add("!a header that hides it", strings.Replace(plain, "\n", "\na: -----BEGIN \n", 1)+masters)

	made := func(name string, key any, algorithm x509.SignatureAlgorithm) {
		template := x509.CertificateRequest{Subject: pkix.Name{CommonName: "jane"}, SignatureAlgorithm: algorithm}
		add(name+" "+algorithm.String(), block(label, must(x509.CreateCertificateRequest(rand.Reader, &template, key))))
	}
	long := must(rsa.GenerateKey(rand.Reader, 2048))
	for _, algorithm := range []x509.SignatureAlgorithm{
		x509.SHA1WithRSA, x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA,
		x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS, x509.SHA512WithRSAPSS,
	} {
		made("2048 bits", long, algorithm)
	}
	made("1024 bits", must(rsa.GenerateKey(rand.Reader, 1024)), x509.SHA256WithRSA)
	for _, curve := range []elliptic.Curve{elliptic.P224(), elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		for _, algorithm := range []x509.SignatureAlgorithm{x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512} {
			made(curve.Params().Name, must(ecdsa.GenerateKey(curve, rand.Reader)), algorithm)
		}
	}
	jane := x509.CertificateRequest{Subject: pkix.Name{CommonName: "jane"}}
	signed := must(x509.CreateCertificateRequest(rand.Reader, &jane, must(ecdsa.GenerateKey(elliptic.P224(), rand.Reader))))
	add("P-224 with a changed name", block(label, []byte(strings.Replace(string(signed), "jane", "root", 1))))
	made("!P-256", must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), x509.ECDSAWithSHA1)
	return all
}
