//! Checks that `APISERVER_TEST_SEED` takes effect. Otherwise the test runs that set it would pass
//! without testing anything new.

use e2e::case::Call;
use e2e::server::Backend;

use crate::support::{Requests as _, launch};

#[test]
fn the_smallest_thresholds_stream_a_small_list_only_in_a_debug_build() {
    let is_streamed = |seed: &str| {
        let folder = tempfile::tempdir().unwrap();
        let launch = launch(folder.path(), Backend::Memory);
        let server = launch.variable("APISERVER_TEST_SEED", seed).start().unwrap();
        let list = server.response(&Call::of("GET", "/api/v1/namespaces"));
        assert_eq!(list.head.status, 200);
        list.head.header("content-length").is_none()
    };
    assert!(!is_streamed(""));
    // A server from `APISERVER_BINARY` may have another build profile than this test.
    if std::env::var_os("APISERVER_BINARY").is_none() {
        assert_eq!(is_streamed("smallest"), cfg!(debug_assertions));
    }
}
