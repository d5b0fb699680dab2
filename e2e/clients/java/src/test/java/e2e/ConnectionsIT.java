package e2e;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.fabric8.kubernetes.client.Config;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.fabric8.kubernetes.client.LocalPortForward;
import io.fabric8.kubernetes.client.dsl.ContainerResource;
import io.fabric8.kubernetes.client.dsl.ExecWatch;
import io.fabric8.kubernetes.client.dsl.LogWatch;
import io.fabric8.kubernetes.client.dsl.PodResource;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Random;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * fabric8's exec, attach, logs, copy and port-forward, against the pod of connections/pod.yaml. The suffix keeps it out of
 * a plain {@code mvn test}.
 */
@Timeout(120)
class ConnectionsIT {
    private static final InetAddress LOOPBACK = InetAddress.getLoopbackAddress();
    private static KubernetesClient client;

    @BeforeAll
    static void open() throws IOException {
        client = connect("KUBECONFIG");
    }

    @AfterAll
    static void close() {
        client.close();
    }

    private static KubernetesClient connect(String variable) throws IOException {
        Config config = Config.fromKubeconfig(Files.readString(Path.of(System.getenv(variable))));
        config.setRequestTimeout((int) Tests.PATIENCE.toMillis());
        return new KubernetesClientBuilder().withConfig(config).build();
    }

    private static PodResource pod(KubernetesClient as) {
        return as.pods().inNamespace("connections").withName("target");
    }

    private static ContainerResource container(String name) {
        return pod(client).inContainer(name);
    }

    private static void write(ExecWatch process, String text) throws IOException {
        process.getInput().write(text.getBytes(StandardCharsets.UTF_8));
        process.getInput().flush();
    }

    private static String firstLine(InputStream stream) throws IOException {
        return new BufferedReader(new InputStreamReader(stream, StandardCharsets.UTF_8)).readLine();
    }

    private static byte[] random(int size) {
        byte[] data = new byte[size];
        new Random().nextBytes(data);
        return data;
    }

    /** The client speaks v4.channel.k8s.io, which has no end of input. */
    @Test
    void execKeepsItsStreamsApartAndReportsTheExitCode() throws Exception {
        var out = new ByteArrayOutputStream();
        var err = new ByteArrayOutputStream();
        try (ExecWatch process = container("main").redirectingInput().writingOutput(out).writingError(err)
                .exec("sh", "-c", "head -n 1; printf %s \"$0\" >&2; exit 7", "a+b &ü=%")) {
            write(process, "in\n");
            assertEquals(7, process.exitCode().get());
        }
        assertEquals("in\n", out.toString(StandardCharsets.UTF_8));
        assertEquals("a+b &ü=%", err.toString(StandardCharsets.UTF_8));
    }

    @Test
    void aTerminalIsResized() throws Exception {
        try (ExecWatch process = container("main").redirectingInput().redirectingOutput().withTTY()
                .exec("sh", "-c", "until [ \"$(stty size 2>&1)\" = '50 132' ]; do sleep 0.1; done; echo resized")) {
            process.resize(132, 50);
            assertEquals("resized", firstLine(process.getOutput()));
        }
    }

    @Test
    void aFailedExecIsReported() throws Exception {
        try (ExecWatch process = container("main").redirectingOutput().exec("absent")) {
            assertEquals(-1, process.exitCode().get());
        }
        assertThrows(KubernetesClientException.class, () -> container("absent").redirectingOutput().exec("true"));
        try (KubernetesClient reader = connect("READER_KUBECONFIG")) {
            Throwable refusal = assertThrows(KubernetesClientException.class,
                    () -> pod(reader).redirectingOutput().exec("true"));
            while (refusal.getCause() != null) {
                refusal = refusal.getCause();
            }
            assertTrue(refusal.toString().contains("403"), refusal::toString);
        }
    }

    @Test
    void binaryDataIsCopiedBothWays(@TempDir Path folder) throws Exception {
        byte[] data = random(4 << 20);
        assertTrue(container("main").file("/tmp/java").upload(Files.write(folder.resolve("up"), data)));
        // Not copy(), which fails with any server if the connection ends while the client is still behind.
        try (ExecWatch process = container("main").redirectingInput().redirectingOutput()
                .exec("sh", "-c", "cat /tmp/java; read done")) {
            byte[] copy = new byte[data.length];
            new DataInputStream(process.getOutput()).readFully(copy);
            assertArrayEquals(data, copy);
            write(process, "\n");
        }
    }

    @Test
    void attachReachesTheContainersProcess() throws Exception {
        try (ExecWatch process = container("main").redirectingInput().redirectingOutput().attach()) {
            write(process, "java\n");
            assertEquals("got java", firstLine(process.getOutput()));
        }
    }

    @Test
    void logsAreReadAndFollowed() throws Exception {
        assertEquals("two\nthree\n", container("ended").tailingLines(2).getLog());
        try (LogWatch log = container("main").watchLog()) {
            assertEquals("started", firstLine(log.getOutput()));
        }
    }

    @Test
    void portForwardCarriesSeveralConnections() throws Exception {
        try (LocalPortForward forward = pod(client).portForward(7000, LOOPBACK, 0);
                Socket one = new Socket(LOOPBACK, forward.getLocalPort());
                Socket two = new Socket(LOOPBACK, forward.getLocalPort())) {
            for (Socket socket : new Socket[] {two, one, two}) {
                byte[] data = random(50_000);
                socket.setSoTimeout((int) Tests.PATIENCE.toMillis());
                socket.getOutputStream().write(data);
                assertArrayEquals(data, socket.getInputStream().readNBytes(data.length));
            }
            one.getOutputStream().write(1);
            one.shutdownOutput();
            assertEquals(1, one.getInputStream().read());
        }
    }

    @Test
    void aClosedPortIsReported() throws Exception {
        try (LocalPortForward forward = pod(client).portForward(7001, LOOPBACK, 0);
                Socket socket = new Socket(LOOPBACK, forward.getLocalPort())) {
            Tests.eventually("the error", () -> forward.getServerThrowables().toString().contains("connection refused"));
        }
    }
}
