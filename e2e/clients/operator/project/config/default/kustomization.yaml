namespace: shop-system
resources: [foreign.yaml, namespace.yaml, operator.yaml, orders.yaml]
