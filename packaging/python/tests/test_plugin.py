"""The plugin as a project sees it. Needs kubectl."""

import os
import subprocess
from pathlib import Path

import pytest
from pytest_apiserver import ApiServer

pytest_plugins = ["pytester"]


def kubectl(command: str) -> list[str]:
    return subprocess.check_output(["kubectl", *command.split()], text=True).split()


@pytest.mark.parametrize("attempt", range(2))
def test_each_test_gets_a_new_server(apiserver: ApiServer, attempt: int) -> None:
    assert kubectl("config view -o jsonpath={..server}") == [apiserver.url]
    kubectl("create namespace only-once")


@pytest.mark.apiserver("--simulate-nodes=1")
class TestMarkers:
    def test_that_of_a_class_applies(self, apiserver: ApiServer) -> None:
        assert len(kubectl("get nodes -o name")) == 1

    @pytest.mark.apiserver("--simulate-nodes=2")
    def test_the_nearest_wins(self, apiserver: ApiServer) -> None:
        assert len(kubectl("get nodes -o name")) == 2


def test_kubeconfig_names_the_tests_own_server(apiserver: ApiServer, apiserver_session: ApiServer) -> None:
    assert Path(os.environ["KUBECONFIG"]) == apiserver.kubeconfig != apiserver_session.kubeconfig


def test_a_server_goes_with_its_test_and_that_of_the_session_stays(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import os
        seen = []
        def test_first(apiserver, apiserver_session):
            seen.extend([apiserver.kubeconfig, apiserver_session.kubeconfig])
        def test_second(apiserver_session):
            assert [path.exists() for path in seen] == [False, True]
            assert os.environ["KUBECONFIG"] == str(seen[1])
    """)
    pytester.runpytest_subprocess().assert_outcomes(passed=2)


def test_mistakes_are_named(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest
        def test_bad_flag(apiserver): pass
        @pytest.mark.apiserver()
        def test_no_fixture(): pass
    """)
    result = pytester.runpytest_subprocess("-o", "apiserver_flags=--no-such-flag")
    result.assert_outcomes(errors=2)
    result.stdout.fnmatch_lines(["*did not start*", "*no-such-flag*", "*marker needs the apiserver fixture*"])
