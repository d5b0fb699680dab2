apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Service
  metadata: {name: seed}
  spec:
    selector: {app: seed}
    sessionAffinity: ClientIP
    sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
    externalIPs: [192.0.2.1]
    trafficDistribution: PreferClose
    ports: [{name: http, port: 80, targetPort: http, appProtocol: http}, {name: dns, port: 53, protocol: UDP}]
- apiVersion: v1
  kind: Service
  metadata: {name: seed}
  spec: {type: NodePort, selector: {app: seed}, ports: [{port: 80, nodePort: 31000}]}
- apiVersion: v1
  kind: Service
  metadata: {name: seed}
  spec:
    type: LoadBalancer
    externalTrafficPolicy: Local
    healthCheckNodePort: 30050
    loadBalancerClass: example.com/a
    loadBalancerSourceRanges: [192.0.2.0/24]
    ports: [{port: 80, nodePort: 30051}]
  status:
    loadBalancer: {ingress: [{ip: 192.0.2.1, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}, {hostname: example.com}]}
- {apiVersion: v1, kind: Service, metadata: {name: seed}, spec: {clusterIP: None, ipFamilies: [IPv4]}}
- {apiVersion: v1, kind: Service, metadata: {name: seed}, spec: {type: ExternalName, externalName: example.com}}
- apiVersion: v1
  kind: Endpoints
  metadata: {name: seed}
  subsets:
  - addresses: [{ip: 192.0.2.1, hostname: a, nodeName: node, targetRef: {kind: Pod, name: a}}]
    notReadyAddresses: [{ip: 192.0.2.2}]
    ports: [{name: http, port: 80, appProtocol: http}]
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: seed}
  addressType: IPv4
  endpoints:
  - {addresses: [192.0.2.1], hostname: a, nodeName: node, zone: a, conditions: {ready: true}, hints: {forZones: [{name: a}], forNodes: [{name: a}]}}
  ports: [{name: http, port: 80, appProtocol: http}]
- {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: seed}, addressType: IPv6, endpoints: [{addresses: ["2001:db8::1"]}]}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: seed}
  spec:
    ingressClassName: a
    defaultBackend: {resource: {apiGroup: example.com, kind: Bucket, name: a}}
    tls: [{hosts: [a.example.com], secretName: a}]
    rules:
    - host: "*.example.com"
      http:
        paths:
        - {path: /a, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}
        - {pathType: ImplementationSpecific, backend: {service: {name: a, port: {name: http}}}}
  status: {loadBalancer: {ingress: [{ip: 192.0.2.1, hostname: example.com, ports: [{port: 80, protocol: TCP}]}]}}
- apiVersion: networking.k8s.io/v1
  kind: IngressClass
  metadata: {name: seed}
  spec: {controller: example.com/a, parameters: {apiGroup: example.com, kind: A, name: a, scope: Namespace, namespace: a}}
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: seed}
  spec:
    podSelector: {matchLabels: {app: seed}}
    policyTypes: [Ingress, Egress]
    ingress: [{from: [{podSelector: {}, namespaceSelector: {}}], ports: [{port: http}]}]
    egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.0/28]}}], ports: [{port: 80, endPort: 90}]}]
- apiVersion: networking.k8s.io/v1
  kind: IPAddress
  metadata: {name: 192.0.2.1}
  spec: {parentRef: {group: example.com, resource: gateways, namespace: a, name: a}}
- {apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: {name: seed}, spec: {cidrs: [192.0.2.0/24]}}
- apiVersion: v1
  kind: Service
  metadata:
    name: seed
    annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: "192.0.2.0/24, 2001:db8::/64", service.kubernetes.io/topology-mode: Auto}
  spec: {type: LoadBalancer, ports: [{port: 10250, nodePort: 30052}]}
- {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: seed}, addressType: FQDN, endpoints: [{addresses: [a.example.com]}]}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: seed, annotations: {kubernetes.io/ingress.class: a}}
  spec: {ingressClassName: a, defaultBackend: {service: {name: a, port: {number: 80}}}}
