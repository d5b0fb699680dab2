"""`kubeconfig_for` and `acting_as`. Needs kubectl."""

import json
import os
import subprocess
from base64 import urlsafe_b64decode
from pathlib import Path

import clients
import pytest
from kubernetes import client, config
from pytest_apiserver import ApiServer

pytest_plugins = ["pytester"]

DEFAULT_ACCOUNT = "system:serviceaccount:default:default"


def kubectl(command: str) -> str:
    return subprocess.check_output(["kubectl", *command.split()], text=True)


def test_the_client_has_only_the_accounts_permissions_also_after_a_restart(apiserver: ApiServer) -> None:
    kubectl("create namespace shop")
    kubectl("-n shop create serviceaccount robot")
    kubectl("-n shop create rolebinding robot --clusterrole=view --serviceaccount=shop:robot")
    kubeconfig = apiserver.kubeconfig_for("shop", "robot")
    apiserver.restart()
    api = client.CoreV1Api(config.new_client_from_config(str(kubeconfig)))

    assert api.read_namespaced_service_account("robot", "shop").metadata.name == "robot"
    with pytest.raises(client.ApiException) as refusal:
        api.list_namespaced_secret("shop")
    assert refusal.value.status == 403
    assert "system:serviceaccount:shop:robot" in refusal.value.body

    # As in a pod, a program gets the account's namespace.
    environment = {**os.environ, "KUBECONFIG": str(kubeconfig)}
    subprocess.run(["kubectl", "get", "serviceaccount", "robot"], env=environment, check=True)


@pytest.mark.apiserver("--context=reader")
def test_the_file_is_private_and_has_only_a_token_for_a_day(apiserver: ApiServer) -> None:
    # Neither the current context nor other entries matter.
    kubectl("config set-cluster another --server=https://127.0.0.1:1")
    kubectl("config set-credentials aardvark --token=other")
    kubeconfig = apiserver.kubeconfig_for("default", "default")

    assert kubeconfig.stat().st_mode & 0o777 == 0o600
    [user] = json.loads(kubeconfig.read_text())["users"]
    assert list(user["user"]) == ["token"]
    claims = json.loads(urlsafe_b64decode(user["user"]["token"].split(".")[1] + "=="))
    assert claims["exp"] - claims["iat"] == 24 * 60 * 60


def test_a_missing_account_is_an_error(apiserver: ApiServer) -> None:
    for namespace, name in [("default", "größe"), ("missing", "default")]:
        with pytest.raises(LookupError, match=f"no ServiceAccount '{name}' in the namespace '{namespace}'"):
            apiserver.kubeconfig_for(namespace, name)
        with pytest.raises(LookupError, match="no ServiceAccount"), apiserver.acting_as(namespace, name):
            pytest.fail("the block was run")


def user_of_new_clients() -> str:
    """The user of both a new Python client and a new program."""
    config.load_kube_config()
    user = client.AuthenticationV1Api().create_self_subject_review({}).status.user_info.username
    assert kubectl("auth whoami -o=jsonpath={.status.userInfo.username}") == user
    return user


def test_the_manuals_line_loads_the_account(apiserver: ApiServer) -> None:
    config.load_kube_config(str(apiserver.kubeconfig_for("default", "default")))
    assert client.AuthenticationV1Api().create_self_subject_review({}).status.user_info.username == DEFAULT_ACCOUNT


def test_blocks_nest_and_are_undone_after_an_exception(apiserver: ApiServer) -> None:
    kubectl("create serviceaccount robot")
    with apiserver.acting_as("default", "default"):
        with pytest.raises(ZeroDivisionError), apiserver.acting_as("default", "robot"):
            assert user_of_new_clients() == "system:serviceaccount:default:robot"
            raise ZeroDivisionError
        assert user_of_new_clients() == DEFAULT_ACCOUNT
    assert user_of_new_clients() == "admin"


@pytest.mark.parametrize("name", clients.ALL)
def test_only_the_clients_created_in_the_block_are_the_account(apiserver: ApiServer, name: str) -> None:
    build = clients.ALL[name]
    earlier = build()
    with apiserver.acting_as("default", "default"):
        with pytest.raises(Exception, match=DEFAULT_ACCOUNT):
            build()("refused")
        earlier("earlier")
    build()("later")
    assert clients.names(apiserver.kubeconfig) >= {"earlier", "later"}


def test_a_sessions_block_leaves_a_tests_own_server_alone(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(f"""
        import subprocess, pytest
        def user():
            command = ["kubectl", "auth", "whoami", "-o=jsonpath={{.status.userInfo.username}}"]
            return subprocess.check_output(command, text=True)
        @pytest.fixture(scope="session", autouse=True)
        def as_account(apiserver_session):
            with apiserver_session.acting_as("default", "default"):
                yield
        def test_before(): assert user() == "{DEFAULT_ACCOUNT}"
        def test_own_server(apiserver): assert user() == "admin"
        def test_after(): assert user() == "{DEFAULT_ACCOUNT}"
    """)
    pytester.runpytest_subprocess().assert_outcomes(passed=3)


def test_a_modules_block_lasts_between_its_tests(pytester: pytest.Pytester) -> None:
    pytester.makeconftest("""
        import os, pytest
        @pytest.hookimpl(wrapper=True, tryfirst=True)
        def pytest_runtest_protocol(item):
            item.kubeconfig_before = os.environ.get("KUBECONFIG")
            return (yield)
    """)
    pytester.makepyfile("""
        import os, pytest
        @pytest.fixture(scope="module", autouse=True)
        def operator(apiserver_session):
            with apiserver_session.acting_as("default", "default"):
                yield
        def test_first(): pass
        def test_second(request): assert request.node.kubeconfig_before == os.environ["KUBECONFIG"]
    """)
    pytester.runpytest_subprocess().assert_outcomes(passed=2)


def test_a_server_that_is_not_in_use_has_no_block() -> None:
    server = ApiServer("https://127.0.0.1:1", Path("kubeconfig"))
    with pytest.raises(pytest.fail.Exception, match="still in use"), server.acting_as("default", "default"):
        pass


def test_kopf_gets_a_403_for_a_verb_that_its_role_lacks(pytester: pytest.Pytester) -> None:
    # In a process of its own, because kopf keeps its handlers and changes the logging.
    pytester.makepyfile(
        handlers="""
        import kopf
        @kopf.on.create("configmaps", labels={"app": "shop"})
        def count_order(**_): pass
        """,
        test_operator="""
        import subprocess, time
        from kopf.testing import KopfRunner
        from kubernetes import client
        def test_it(apiserver, caplog):
            for command in [
                "create clusterrole robot --verb=list,watch --resource=configmaps,namespaces,crds",
                "create clusterrolebinding robot --clusterrole=robot --serviceaccount=default:default",
            ]:
                subprocess.run(["kubectl", *command.split()], check=True)
            admin = client.CoreV1Api()
            with apiserver.acting_as("default", "default"), KopfRunner(["run", "--standalone", "-A", "handlers.py"]):
                order = {"metadata": {"name": "order", "labels": {"app": "shop"}}}
                admin.create_namespaced_config_map("default", order)
                deadline = time.monotonic() + 60
                while 'cannot patch resource "configmaps"' not in caplog.text:
                    assert not admin.read_namespaced_config_map("order", "default").metadata.annotations
                    assert time.monotonic() < deadline
                    time.sleep(0.1)
            assert "APIForbiddenError" in caplog.text
        """,
    )
    pytester.runpytest_subprocess().assert_outcomes(passed=1)
