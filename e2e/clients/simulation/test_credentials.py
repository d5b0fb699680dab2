"""Tokens in Secrets, and certificates for requests."""

import ssl
import subprocess
from base64 import b64decode, b64encode
from pathlib import Path

import pytest
from cluster import Cluster, eventually, serving, settles
from objects import Json

AUTHENTICATION = "/apis/authentication.k8s.io/v1"
REQUESTS = "certificatesigningrequests"
FAILED = ("True", "SignerValidationFailure")


def add_secret(cluster: Cluster, name: str, data: Json | None = None, **account: str) -> None:
    annotations = {f"kubernetes.io/service-account.{key}": value for key, value in {"name": name, **account}.items()}
    cluster.create("secrets", name, {"annotations": annotations}, data=data, type="kubernetes.io/service-account-token")


def new_token(cluster: Cluster, name: str) -> str:
    cluster.create("serviceaccounts", name)
    add_secret(cluster, name)
    eventually(lambda: sorted(cluster.get(f"secrets/{name}")["data"]), ["ca.crt", "namespace", "token"])
    return b64decode(cluster.get(f"secrets/{name}")["data"]["token"]).decode()


def user_of(cluster: Cluster, token: str) -> str | None:
    review = cluster.request("POST", f"{AUTHENTICATION}/tokenreviews", {"spec": {"token": token}})
    return review["status"]["user"].get("username")


def ask(cluster: Cluster, key: Path, subject: str, verdict: str | None = "Approved", **spec: object) -> str:
    """Creates a request that is named after the file for its key, and returns its target."""
    options = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", str(key), "-subj", subject]
    request = subprocess.check_output(["openssl", "req", "-new", "-addext", "basicConstraints=CA:TRUE", *options])
    usual = {"signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"]}
    cluster.create(REQUESTS, key.name, spec={"request": b64encode(request).decode(), **usual, **spec})
    if verdict:
        cluster.patch(f"{REQUESTS}/{key.name}/approval", status={"conditions": [{"type": verdict, "status": "True"}]})
    return f"{REQUESTS}/{key.name}"


def test_a_token_lasts_as_long_as_its_secret_and_its_account(signing: Cluster) -> None:
    tokens = [new_token(signing, name) for name in ("a", "b", "c")]
    signing.delete("secrets/b")
    signing.delete("serviceaccounts/c")
    add_secret(signing, "nobody")
    add_secret(signing, "default", uid="of-an-earlier-account")
    eventually(lambda: signing.names("secrets"), ["a"])
    assert [user_of(signing, token) for token in tokens] == ["system:serviceaccount:default:a", None, None]


def test_a_token_outlasts_a_restart(tmp_path: Path) -> None:
    with serving(tmp_path) as cluster:
        token = new_token(cluster, "a")
    with serving(tmp_path) as cluster:
        settles(lambda: b64decode(cluster.get("secrets/a")["data"]["token"]).decode(), token)
        assert user_of(cluster, token) == "system:serviceaccount:default:a"


def test_an_outdated_ca_is_replaced(signing: Cluster) -> None:
    new_token(signing, "rotated")
    data = signing.get("secrets/rotated")["data"]
    signing.patch("secrets/rotated", data={"ca.crt": "b2xk"})
    eventually(lambda: signing.get("secrets/rotated")["data"], data)
    signing.delete("secrets/rotated")


def test_a_handmade_token_secret_stays(simulation: Cluster) -> None:
    data = dict.fromkeys(["ca.crt", "namespace", "token"], "b3du")
    add_secret(simulation, "default", data)
    add_secret(simulation, "nobody", data)
    add_secret(simulation, "empty")
    settles(lambda: [secret.get("data") for secret in simulation.items("secrets")], [data] * 2)
    eventually(lambda: "Kubernetes deletes" in simulation.events("NotSimulated"))


@pytest.mark.parametrize(("seconds", "span"), [(3600, 3900), (28_800, 28_800), (2**31 - 1, 365 * 86_400)])
def test_an_approved_request_gives_a_client_certificate(
    signing: Cluster, tmp_path: Path, seconds: int, span: int
) -> None:
    key = tmp_path / f"key-{seconds}"
    target = ask(signing, key, "/O=a/O=b/O=c/CN=builder", expirationSeconds=seconds)
    eventually(lambda: "certificate" in signing.get(target)["status"])
    path = tmp_path / "certificate"
    path.write_bytes(b64decode(signing.get(target)["status"]["certificate"]))
    client = Cluster(signing.kubeconfig)
    client.tls.load_cert_chain(path, key)
    user = client.request("POST", f"{AUTHENTICATION}/selfsubjectreviews", {"metadata": {}})["status"]["userInfo"]
    assert (user["username"], user["groups"]) == ("builder", ["a", "b", "c", "system:authenticated"])
    text = subprocess.check_output(["openssl", "x509", "-in", path, "-noout", "-text", "-dates"], text=True)
    assert "CA:FALSE" in text
    start, end = (ssl.cert_time_to_seconds(line.split("=")[1]) for line in text.splitlines() if line.startswith("not"))
    assert end - start == span
    authority = signing.kubeconfig.parent / "pki/ca.crt"
    subprocess.check_call(["openssl", "verify", "-x509_strict", "-purpose", "sslclient", "-CAfile", authority, path])


def test_other_requests_are_not_signed(signing: Cluster, tmp_path: Path) -> None:
    targets = [
        ask(signing, tmp_path / "pending", "/CN=a", None),
        ask(signing, tmp_path / "denied", "/CN=a", "Denied"),
        ask(signing, tmp_path / "foreign", "/CN=a", signerName="example.com/other"),
        ask(signing, tmp_path / "server", "/CN=a", usages=["client auth", "server auth"]),
    ]
    eventually(lambda: signing.condition(targets[-1], "Failed"), FAILED)
    settles(lambda: ["certificate" in signing.get(target)["status"] for target in targets], [False] * 4)


@pytest.mark.parametrize("subject", ["/O=a/O=system:masters/CN=a", "/CN=proxy"])
def test_no_request_yields_a_master(subject: str, signing: Cluster, tmp_path: Path) -> None:
    flags = [
        "--disable-admission-plugins=CertificateSubjectRestriction",
        f"--requestheader-client-ca-file={signing.kubeconfig.parent}/pki/ca.crt",
        "--requestheader-allowed-names=proxy",
    ]
    with serving(tmp_path, *flags) as cluster:
        target = ask(cluster, tmp_path / "key", subject)
        eventually(lambda: cluster.condition(target, "Failed"), FAILED)
        assert "certificate" not in cluster.get(target)["status"]
