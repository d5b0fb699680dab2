use k8s_openapi::api::flowcontrol::v1::FlowSchema;
use kube::Api;

#[tokio::test]
async fn only_the_administrator_reads_flow_schemas() -> Result<(), Box<dyn std::error::Error>> {
    let server = apiserver::TestServer::start().await?;

    let schemas: Api<FlowSchema> = Api::all(server.client()?);
    assert_eq!(schemas.get("catch-all").await?.spec.matching_precedence, Some(10_000));

    let schemas: Api<FlowSchema> = Api::all(server.client_as("tenant", &["team-a"])?);
    let denied = schemas.get("catch-all").await;
    assert!(matches!(denied, Err(kube::Error::Api(status)) if status.code == 403));
    Ok(())
}
