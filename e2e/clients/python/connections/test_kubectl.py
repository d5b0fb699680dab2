"""kubectl's exec, attach, cp and port-forward, against the pod of connections/pod.yaml."""

import os
import pty
import re
import signal
import socket
import subprocess
import tempfile
import termios
import unittest
from pathlib import Path
from subprocess import PIPE

PATIENCE_SECONDS = 60


class WebSocketTest(unittest.TestCase):
    web_sockets = "true"
    refusal_prefix = b"error: Internal error occurred: "

    def start(
        self, *arguments: str, user: str = "KUBECONFIG", stdin: int = PIPE, stdout: int = PIPE
    ) -> subprocess.Popen[bytes]:
        command = [os.environ.get("KUBECTL", "kubectl"), "--kubeconfig", os.environ[user], "--namespace=connections"]
        switches = ["KUBECTL_REMOTE_COMMAND_WEBSOCKETS", "KUBECTL_PORT_FORWARD_WEBSOCKETS"]
        env = os.environ | dict.fromkeys(switches, self.web_sockets)
        process = subprocess.Popen([*command, *arguments], env=env, stdin=stdin, stdout=stdout, stderr=PIPE)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def finish(self, *arguments: str, user: str = "KUBECONFIG") -> tuple[int, bytes, bytes]:
        process = self.start(*arguments, user=user)
        out, err = process.communicate(b"in", PATIENCE_SECONDS)
        return process.returncode, out, err

    def forward(self, port: int) -> tuple[subprocess.Popen[bytes], tuple[str, int]]:
        process = self.start("port-forward", "--address=127.0.0.1", "target", f":{port}")
        return process, ("127.0.0.1", int(re.findall(rb":(\d+) ->", process.stdout.readline())[0]))

    def test_exec_keeps_its_streams_apart_and_reports_the_exit_code(self) -> None:
        result = self.finish("exec", "-qi", "target", "--", "sh", "-c", "cat; echo err >&2; exit 7")
        self.assertEqual(result, (7, b"in", b"err\ncommand terminated with exit code 7\n"))

    def test_a_failed_exec_says_why(self) -> None:
        self.assertIn(b"executable file not found", self.finish("exec", "target", "--", "absent")[2])
        refusal = self.refusal_prefix + b'unable to upgrade connection: container not found ("ended")\n'
        self.assertEqual(self.finish("exec", "target", "-c", "ended", "--", "true"), (1, b"", refusal))
        forbidden = self.finish("exec", "target", "--", "true", user="READER_KUBECONFIG")[2]
        self.assertIn(b'cannot create resource "pods/exec"', forbidden)

    def test_a_terminal_is_resized(self) -> None:
        near, far = pty.openpty()
        self.addCleanup(os.close, far)
        screen = self.enterContext(open(near, "rb"))
        termios.tcsetwinsize(far, (24, 80))
        script = 'for s in "24 80" "50 132"; do until [ "$(stty size 2>&1)" = "$s" ]; do sleep 0.1; done; echo $s; done'
        process = self.start("exec", "-qit", "target", "--", "sh", "-c", script, stdin=far, stdout=far)
        self.assertEqual(screen.readline().strip(), b"24 80")
        termios.tcsetwinsize(far, (50, 132))
        process.send_signal(signal.SIGWINCH)
        self.assertEqual(screen.readline().strip(), b"50 132")
        self.assertEqual(process.wait(PATIENCE_SECONDS), 0)

    def test_attach_reaches_the_containers_process(self) -> None:
        process = self.start("attach", "-qi", "target")
        os.write(process.stdin.fileno(), b"kubectl\n")
        self.assertEqual(process.stdout.readline(), b"got kubectl\n")

    def test_binary_data_is_copied_both_ways(self) -> None:
        folder, data = Path(self.enterContext(tempfile.TemporaryDirectory())), os.urandom(4 << 20)
        (folder / "up").write_bytes(data)
        for ends in [(f"{folder}/up", "target:tmp/kubectl"), ("target:tmp/kubectl", f"{folder}/down")]:
            self.assertEqual(self.finish("cp", "-c", "main", *ends), (0, b"", b""))
        self.assertTrue((folder / "down").read_bytes() == data)

    def test_port_forward_carries_several_half_closed_connections(self) -> None:
        _, address = self.forward(7000)
        connections = [self.enterContext(socket.create_connection(address, PATIENCE_SECONDS)) for _ in range(3)]
        for connection in reversed(connections):
            connection.sendall(b"x")
            self.assertEqual(connection.recv(1), b"x")
            connection.sendall(b"last")
            connection.shutdown(socket.SHUT_WR)
            self.assertEqual(self.enterContext(connection.makefile("rb")).read(), b"last")

    def test_a_closed_port_ends_the_forwarding(self) -> None:
        process, address = self.forward(7001)
        self.enterContext(socket.create_connection(address, PATIENCE_SECONDS))
        self.assertRegex(process.communicate(timeout=PATIENCE_SECONDS)[1], rb"(?s)connection refused.*lost connection")


class SpdyTest(WebSocketTest):
    web_sockets = "false"
    refusal_prefix = b"error: "


if __name__ == "__main__":
    unittest.main()
