//! etcd stops between the two writes of one request. The client's retry must not fail because of
//! what the first write reserved: quota, a ClusterIP or a PodDisruptionBudget's disruption.

/// etcd must be on the `PATH`.
mod etcd {
    use std::io::{self, Read as _, Write as _};
    use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
    use std::sync::Arc;
    use std::thread;

    use e2e::server::{Backend, Server};
    use eventually::wait_for;
    use parking_lot::Mutex;
    use serde_json::{Value, json};
    use tempfile::TempDir;

    use crate::support::{KillOnDrop, Requests as _, launch, start_etcd, usual_call};

    const NAMESPACE: &str = "/api/v1/namespaces/default";
    const MARKER: &str = "second-write";

    #[derive(Clone, Copy, PartialEq)]
    enum ProxyState {
        Open,
        /// The proxy closes when an HTTP/2 frame from the server contains this text.
        Armed(&'static str),
        Closed,
    }

    /// Forwards HTTP/2 to etcd. It closes as a stopping etcd does, with a GOAWAY that leaves out the
    /// last call, so that the server knows that this call had no effect.
    #[derive(Clone)]
    struct Proxy(Arc<Mutex<ProxyState>>);

    impl Proxy {
        fn state(&self) -> ProxyState {
            *self.0.lock()
        }

        fn set(&self, state: ProxyState) {
            *self.0.lock() = state;
        }

        fn serve(self, listener: &TcpListener, etcd: SocketAddr) {
            for server in
                listener.incoming().flatten().filter(|_| self.state() != ProxyState::Closed)
            {
                let proxy = self.clone();
                thread::spawn(move || proxy.connect(server, etcd));
            }
        }

        fn connect(&self, mut server: TcpStream, etcd: SocketAddr) -> io::Result<()> {
            let mut etcd = TcpStream::connect(etcd)?;
            server.set_nodelay(true).and(etcd.set_nodelay(true))?;

            let to_server = Arc::new(Mutex::new(server.try_clone()?));
            let mut responses = etcd.try_clone()?;
            let out = Arc::clone(&to_server);
            thread::spawn(move || -> io::Result<()> {
                loop {
                    let frame = read_frame(&mut responses)?;
                    out.lock().write_all(&frame)?;
                }
            });

            let mut preface = [0; 24];
            server.read_exact(&mut preface)?;
            etcd.write_all(&preface)?;

            loop {
                let frame = read_frame(&mut server)?;
                let stream = u32::from_be_bytes(frame[5..9].try_into().unwrap());
                match self.state() {
                    ProxyState::Armed(text) if String::from_utf8_lossy(&frame).contains(text) => {
                        self.set(ProxyState::Closed);
                        let header = [0, 0, 8, 7, 0, 0, 0, 0, 0];
                        let goaway = [&header[..], &(stream - 2).to_be_bytes(), &[0; 4]].concat();
                        to_server.lock().write_all(&goaway)?;
                        break;
                    }
                    ProxyState::Closed => break,
                    _ => etcd.write_all(&frame)?,
                }
            }

            etcd.shutdown(Shutdown::Both)?;
            server.shutdown(Shutdown::Write)?;
            // Unread bytes would turn the close into a reset, which can overtake the GOAWAY.
            io::copy(&mut server, &mut io::sink()).map(drop)
        }
    }

    fn read_frame(from: &mut TcpStream) -> io::Result<Vec<u8>> {
        let mut frame = vec![0; 9];
        from.read_exact(&mut frame)?;
        frame.resize(9 + u32::from_be_bytes([0, frame[0], frame[1], frame[2]]) as usize, 0);
        from.read_exact(&mut frame[9..])?;
        Ok(frame)
    }

    struct Cluster {
        server: Server,
        proxy: Proxy,
        _etcd: KillOnDrop,
        _folder: TempDir,
    }

    impl Cluster {
        fn start() -> Self {
            let folder = tempfile::tempdir().unwrap();
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let (etcd, client) = start_etcd("etcd".as_ref(), folder.path());

            let launch = launch(folder.path(), Backend::Memory)
                .flag("--storage-backend=etcd")
                .flag(format!("--etcd-servers=http://{}", listener.local_addr().unwrap()))
                // No controllers, because a recount of the quota would hide a missing refund.
                .flag("--controllers=");
            let proxy = Proxy(Arc::new(Mutex::new(ProxyState::Open)));
            let serving = proxy.clone();
            thread::spawn(move || serving.serve(&listener, client));
            Self { server: launch.start().unwrap(), proxy, _etcd: etcd, _folder: folder }
        }

        /// Returns the status code, whether the response has a `Retry-After` header, and the body.
        fn send(&self, method: &str, path: &str, body: &Value) -> (u16, bool, String) {
            let response = self.server.response(&usual_call(method, path, body.clone()));
            let is_retried = response.head.header("Retry-After").is_some();
            (response.head.status, is_retried, String::from_utf8(response.body).unwrap())
        }

        /// Creates the object `a`, and gives it a status.
        fn create(&self, path: &str, spec: &Value, status: &Value) {
            let created =
                self.send("POST", path, &json!({"metadata": {"name": "a"}, "spec": spec}));
            let patched =
                self.send("PATCH", &format!("{path}/a/status"), &json!({"status": status}));
            assert_eq!((created.0, patched.0), (201, 200), "{created:?} {patched:?}");
        }

        /// Sends a POST during which etcd seems to stop, at the write that contains `marker`.
        /// Asserts a 503, makes etcd reachable again, and asserts that a retry succeeds.
        fn post_during_restart(&self, path: &str, body: &Value, marker: &'static str) {
            self.proxy.set(ProxyState::Armed(marker));
            let first = self.send("POST", path, body);
            assert_eq!((first.0, first.1), (503, true), "{first:?}");
            self.proxy.set(ProxyState::Open);
            let retry = || self.send("POST", path, body);
            let last = wait_for("the last retry").until(retry, |(_, is_retried, _)| !is_retried);
            assert_eq!(last.0, 201, "{last:?}");
        }
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_retried_create_gets_the_quota_and_the_address_of_its_first_attempt() {
        let cluster = Cluster::start();
        let hard = json!({"services": "1"});
        let status = json!({"hard": hard, "used": {"services": "0"}});
        cluster.create(&format!("{NAMESPACE}/resourcequotas"), &json!({"hard": hard}), &status);

        let path = format!("{NAMESPACE}/services");
        let spec = json!({"clusterIP": "10.0.0.9", "ports": [{"port": 80}]});
        let service = json!({"metadata": {"name": "a", "labels": {"a": MARKER}}, "spec": spec});
        cluster.post_during_restart(&path, &service, MARKER);
        let another = json!({"metadata": {"name": "b"}, "spec": {"ports": [{"port": 80}]}});
        assert_eq!(cluster.send("POST", &path, &another).0, 403);
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_retried_eviction_gets_the_disruption_of_its_first_attempt() {
        let cluster = Cluster::start();
        let ready =
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        let spec = json!({"nodeName": "a", "containers": [{"name": "a", "image": "a"}]});
        cluster.create(&format!("{NAMESPACE}/pods"), &spec, &ready);
        cluster.create(
            "/apis/policy/v1/namespaces/default/poddisruptionbudgets",
            &json!({"selector": {}, "maxUnavailable": 1}),
            &json!({"observedGeneration": 1, "disruptionsAllowed": 1}),
        );
        let eviction =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}});
        let path = format!("{NAMESPACE}/pods/a/eviction");
        cluster.post_during_restart(&path, &eviction, "EvictionByEvictionAPI");
    }
}
