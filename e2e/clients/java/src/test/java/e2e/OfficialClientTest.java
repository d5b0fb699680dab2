package e2e;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.JsonObject;
import com.google.gson.reflect.TypeToken;
import io.fabric8.kubeapitest.junit.EnableKubeAPIServer;
import io.fabric8.kubeapitest.junit.KubeConfig;
import io.kubernetes.client.Discovery;
import io.kubernetes.client.custom.V1Patch;
import io.kubernetes.client.informer.ResourceEventHandler;
import io.kubernetes.client.informer.SharedInformerFactory;
import io.kubernetes.client.openapi.ApiClient;
import io.kubernetes.client.openapi.ApiException;
import io.kubernetes.client.openapi.apis.CoreV1Api;
import io.kubernetes.client.openapi.models.V1ConfigMap;
import io.kubernetes.client.openapi.models.V1ConfigMapList;
import io.kubernetes.client.openapi.models.V1Namespace;
import io.kubernetes.client.openapi.models.V1ObjectMeta;
import io.kubernetes.client.util.Config;
import io.kubernetes.client.util.PatchUtils;
import io.kubernetes.client.util.Watch;
import io.kubernetes.client.util.generic.GenericKubernetesApi;
import io.kubernetes.client.util.generic.dynamic.DynamicKubernetesApi;
import io.kubernetes.client.util.generic.dynamic.DynamicKubernetesObject;
import java.io.IOException;
import java.io.StringReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Kubernetes' own client for Java. */
@EnableKubeAPIServer
class OfficialClientTest {
    @KubeConfig
    static String kubeConfig;

    private static ApiClient client;
    private static CoreV1Api core;

    @BeforeAll
    static void connect() throws IOException {
        client = Config.fromConfig(new StringReader(kubeConfig));
        // Watches are quiet as long as nothing happens.
        client.setReadTimeout(0);
        core = new CoreV1Api(client);
    }

    private static V1ConfigMap configMap(String name, Map<String, String> data) {
        var metadata = new V1ObjectMeta().namespace(Tests.NAMESPACE).name(name);
        return new V1ConfigMap().apiVersion("v1").kind("ConfigMap").metadata(metadata).data(data);
    }

    private static V1ConfigMap create(String name, Map<String, String> data) throws ApiException {
        return core.createNamespacedConfigMap(Tests.NAMESPACE, configMap(name, data)).execute();
    }

    private static void delete(String name) throws ApiException {
        core.deleteNamespacedConfigMap(name, Tests.NAMESPACE).execute();
    }

    private static V1ConfigMap patch(String name, String format, String patch, String manager)
            throws ApiException {
        var request = core.patchNamespacedConfigMap(name, Tests.NAMESPACE, new V1Patch(patch)).fieldManager(manager);
        return PatchUtils.patch(V1ConfigMap.class, () -> request.buildCall(null), format, client);
    }

    private static void refused(int code, Executable request) {
        ApiException refusal = assertThrows(ApiException.class, request);
        assertEquals(code, refusal.getCode(), refusal::getResponseBody);
    }

    @Test
    void anUpdateOfAnOldVersionConflicts() throws ApiException {
        V1ConfigMap first = create("stale", Map.of("a", "1"));
        refused(409, () -> create("stale", Map.of()));
        core.replaceNamespacedConfigMap("stale", Tests.NAMESPACE, first.data(Map.of("a", "2"))).execute();
        refused(409, () -> core.replaceNamespacedConfigMap("stale", Tests.NAMESPACE, first).execute());
        delete("stale");
        refused(404, () -> core.readNamespacedConfigMap("stale", Tests.NAMESPACE).execute());
    }

    @Test
    void patchesOfEveryTypeDoWhatTheirTypeSays() throws ApiException {
        create("patched", Map.of("a", "1"));
        String steps = "[{\"op\": \"replace\", \"path\": \"/data/a\", \"value\": \"2\"}]";
        assertEquals(Map.of("a", "2"), patch("patched", V1Patch.PATCH_FORMAT_JSON_PATCH, steps, "m").getData());
        String merge = "{\"data\": {\"a\": null, \"b\": \"3\"}}";
        assertEquals(Map.of("b", "3"), patch("patched", V1Patch.PATCH_FORMAT_JSON_MERGE_PATCH, merge, "m").getData());
        String strategic = "{\"data\": {\"$patch\": \"replace\", \"c\": \"4\"}}";
        assertEquals(Map.of("c", "4"),
                patch("patched", V1Patch.PATCH_FORMAT_STRATEGIC_MERGE_PATCH, strategic, "m").getData());
        String applied = "{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", \"data\": {\"c\": \"5\"}}";
        refused(409, () -> patch("patched", V1Patch.PATCH_FORMAT_APPLY_YAML, applied, "other"));
        delete("patched");
    }

    @Test
    void pagesMakeUpAList() throws ApiException {
        for (int number = 0; number < 5; number++) {
            create("page-" + number, Map.of());
        }
        var names = new ArrayList<String>();
        String token = null;
        do {
            V1ConfigMapList page = core.listNamespacedConfigMap(Tests.NAMESPACE).limit(2)._continue(token).execute();
            page.getItems().stream().map(it -> it.getMetadata().getName())
                    .filter(it -> it.startsWith("page-")).forEach(names::add);
            token = page.getMetadata().getContinue();
        } while (token != null && !token.isEmpty());
        assertEquals(List.of("page-0", "page-1", "page-2", "page-3", "page-4"), names);
        for (String name : names) {
            delete(name);
        }
    }

    @Test
    void aWatchGoesOnFromAList() throws Exception {
        String version = core.listNamespacedConfigMap(Tests.NAMESPACE).execute().getMetadata().getResourceVersion();
        create("watched", Map.of("a", "1"));
        patch("watched", V1Patch.PATCH_FORMAT_JSON_MERGE_PATCH, "{\"data\": {\"a\": \"2\"}}", "m");
        delete("watched");
        var call = core.listNamespacedConfigMap(Tests.NAMESPACE).watch(true).resourceVersion(version)
                .fieldSelector("metadata.name=watched").buildCall(null);
        var type = new TypeToken<Watch.Response<V1ConfigMap>>() {}.getType();
        try (Watch<V1ConfigMap> watch = Watch.createWatch(client, call, type)) {
            for (String expected : List.of("ADDED 1", "MODIFIED 2", "DELETED 2")) {
                var event = watch.next();
                assertEquals(expected, event.type + " " + event.object.getData().get("a"));
            }
        }
    }

    @Test
    void anInformerFollows() throws Exception {
        var seen = new LinkedBlockingQueue<String>();
        var factory = new SharedInformerFactory(client);
        var maps = new GenericKubernetesApi<>(
                V1ConfigMap.class, V1ConfigMapList.class, "", "v1", "configmaps", client);
        var informer = factory.sharedIndexInformerFor(maps, V1ConfigMap.class, 0, "other");
        informer.addEventHandler(new ResourceEventHandler<V1ConfigMap>() {
            @Override
            public void onAdd(V1ConfigMap map) {
                seen.add("added " + map.getMetadata().getName());
            }

            @Override
            public void onUpdate(V1ConfigMap before, V1ConfigMap after) {
                seen.add("updated " + after.getMetadata().getName());
            }

            @Override
            public void onDelete(V1ConfigMap map, boolean unknown) {
                seen.add("deleted " + map.getMetadata().getName());
            }
        });
        var metadata = new V1ObjectMeta().name("other");
        core.createNamespace(new V1Namespace().metadata(metadata)).execute();
        factory.startAllRegisteredInformers();
        Tests.eventually("the informer has synced", informer::hasSynced);
        try {
            var map = configMap("informed", Map.of());
            map.getMetadata().namespace("other");
            core.createNamespacedConfigMap("other", map).execute();
            core.deleteNamespacedConfigMap("informed", "other").execute();
            for (String expected : List.of("added informed", "deleted informed")) {
                assertEquals(expected, seen.poll(Tests.PATIENCE.toSeconds(), TimeUnit.SECONDS));
            }
        } finally {
            factory.stopAllRegisteredInformers();
        }
    }

    @Test
    void customResourcesAreDiscoveredAndChanged() throws Exception {
        try (var fabric8 = Tests.connect(kubeConfig)) {
            Tests.defineWidgets(fabric8);
        }
        var found = new Discovery(client).findAll("example.com", List.of("v1"), "v1");
        var resource = found.iterator().next();
        assertEquals("Widget", resource.getKind());
        assertTrue(resource.getNamespaced());

        var widgets = new DynamicKubernetesApi("example.com", "v1", resource.getResourcePlural(), client);
        var body = new JsonObject();
        body.add("spec", new JsonObject());
        var widget = new DynamicKubernetesObject(body);
        widget.setApiVersion("example.com/v1");
        widget.setKind("Widget");
        widget.setMetadata(new V1ObjectMeta().namespace(Tests.NAMESPACE).name("dynamic"));
        var made = widgets.create(widget).throwsApiException().getObject();
        assertEquals(3, made.getRaw().getAsJsonObject("spec").get("size").getAsInt());

        made.getRaw().getAsJsonObject("spec").addProperty("size", 0);
        var refused = widgets.update(made);
        assertEquals(422, refused.getHttpStatusCode());
        assertEquals("Invalid", refused.getStatus().getReason());

        var current = widgets.get(Tests.NAMESPACE, "dynamic").throwsApiException().getObject();
        var status = new JsonObject();
        status.addProperty("ready", 2);
        widgets.updateStatus(current, ignored -> status).throwsApiException();
        var ready = widgets.get(Tests.NAMESPACE, "dynamic").throwsApiException().getObject();
        assertEquals(2, ready.getRaw().getAsJsonObject("status").get("ready").getAsInt());
        assertTrue(widgets.delete(Tests.NAMESPACE, "dynamic").isSuccess());
    }
}
