"""The Python client's exec, attach, logs and port-forward, against the pod of connections/pod.yaml."""

import hashlib
import json
import os
import threading
import unittest
from typing import Any

from kubernetes import client, config, watch
from kubernetes.client.rest import ApiException
from kubernetes.stream import portforward, stream
from kubernetes.stream.ws_client import ERROR_CHANNEL, RESIZE_CHANNEL, STDIN_CHANNEL, WSClient

POD = ("target", "connections")
PATIENCE_SECONDS = 60


def connect(variable: str = "KUBECONFIG") -> client.CoreV1Api:
    return client.CoreV1Api(config.new_client_from_config(os.environ[variable]))


class LibraryTest(unittest.TestCase):
    def start(self, *command: str, **options: object) -> WSClient:
        options = {"container": "main", "stdout": True, "stderr": True, "_preload_content": False, **options}
        process = stream(connect().connect_get_namespaced_pod_exec, *POD, command=list(command), **options)
        self.addCleanup(process.close)
        return process

    def status(self, process: WSClient) -> dict[str, Any]:
        process.run_forever(PATIENCE_SECONDS)
        return json.loads(process.read_channel(ERROR_CHANNEL))

    def test_exec_keeps_its_streams_apart_and_reports_the_exit_code(self) -> None:
        process = self.start("sh", "-c", 'cat; printf %s "$0" >&2; exit 7', "a+b &ü=%", stdin=True)
        process.write_stdin("in")
        process.close_channel(STDIN_CHANNEL)
        process.run_forever(PATIENCE_SECONDS)
        self.assertEqual((process.read_stdout(), process.read_stderr(), process.returncode), ("in", "a+b &ü=%", 7))

    def test_the_status_says_how_a_command_ended(self) -> None:
        self.assertEqual(self.status(self.start("true")), {"metadata": {}, "status": "Success"})
        message = self.status(self.start("false"))["message"]
        self.assertEqual(message, "command terminated with non-zero exit code: command terminated with exit code 1")
        self.assertIn("executable file not found", self.status(self.start("absent"))["message"])
        why = self.status(self.start("true", container="ended"))["message"]
        self.assertEqual(why, 'Internal error occurred: unable to upgrade connection: container not found ("ended")')

    def test_binary_data_is_copied_both_ways(self) -> None:
        data = os.urandom(4 << 20)
        upload = self.start("sh", "-c", "cat >/tmp/python && echo", stdin=True, binary=True)
        upload.write_stdin(data)
        upload.close_channel(STDIN_CHANNEL)
        self.assertEqual(self.status(upload)["status"], "Success")
        download = self.start("cat", "/tmp/python", binary=True)
        download.run_forever(PATIENCE_SECONDS)
        self.assertTrue(download.read_stdout() == data)

    def test_input_arrives_whole_although_the_client_leaves_at_once(self) -> None:
        data = os.urandom(4 << 20)
        script = "rm -f /tmp/sum; echo; while sleep 0.05; do echo busy; done & sleep 1; sha256sum >/tmp/sum; kill $!"
        upload = self.start("sh", "-c", script, stdin=True, binary=True)
        upload.readline_stdout(PATIENCE_SECONDS)
        upload.write_stdin(data)
        upload.close(timeout=PATIENCE_SECONDS)
        result = self.start("sh", "-c", "until [ -s /tmp/sum ]; do sleep 0.1; done; cat /tmp/sum")
        # readline_stdout misses a line that the client reads together with the end of the connection.
        result.run_forever(PATIENCE_SECONDS)
        self.assertEqual(result.read_stdout(), f"{hashlib.sha256(data).hexdigest()}  -\n")

    def test_a_terminal_is_resized(self) -> None:
        script = 'until [ "$(stty size 2>&1)" = "50 132" ]; do sleep 0.1; done; echo resized >&2'
        process = self.start("sh", "-c", script, stdin=True, tty=True)
        process.write_channel(RESIZE_CHANNEL, json.dumps({"Width": 132, "Height": 50}))
        process.run_forever(PATIENCE_SECONDS)
        self.assertEqual(process.read_stdout(), "resized\r\n")

    def test_a_missing_container_and_a_user_without_the_right_are_refused(self) -> None:
        with self.assertRaisesRegex(ApiException, "400 Bad Request.*container absent is not valid for pod target"):
            self.start("true", container="absent")
        with self.assertRaisesRegex(ApiException, "403 Forbidden.*pods/exec"):
            stream(connect("READER_KUBECONFIG").connect_get_namespaced_pod_exec, *POD, command=["true"], stdout=True)

    def test_attach_reaches_the_containers_process(self) -> None:
        attach = connect().connect_get_namespaced_pod_attach
        process = stream(attach, *POD, stdin=True, stdout=True, _preload_content=False)
        self.addCleanup(process.close)
        process.write_stdin("python\n")
        self.assertEqual(process.readline_stdout(PATIENCE_SECONDS), "got python")

    def test_logs_are_read_and_followed(self) -> None:
        read = connect().read_namespaced_pod_log
        self.assertEqual(read(*POD, container="ended", tail_lines=2), "two\nthree\n")
        self.assertEqual(list(watch.Watch().stream(read, *POD, container="ended")), ["one", "two", "three"])
        self.assertEqual(next(watch.Watch().stream(read, *POD)), "started")

    def test_port_forward_carries_several_connections(self) -> None:
        forwards = [portforward(connect().connect_get_namespaced_pod_portforward, *POD, ports="7000") for _ in range(3)]
        for forward in forwards:
            data, connection = os.urandom(1 << 20), forward.socket(7000)
            threading.Thread(target=connection.sendall, args=[data], daemon=True).start()
            with connection.makefile("rb") as echo:
                self.assertTrue(echo.read(len(data)) == data)
            forward.close()

    def test_a_closed_port_is_reported(self) -> None:
        forward = portforward(connect().connect_get_namespaced_pod_portforward, *POD, ports="7000,7001")
        self.addCleanup(forward.close)
        self.assertEqual(forward.socket(7001).recv(1), b"")
        self.assertIn("connection refused", forward.error(7001))
        forward.socket(7000).sendall(b"x")
        self.assertEqual(forward.socket(7000).recv(1), b"x")


if __name__ == "__main__":
    unittest.main()
