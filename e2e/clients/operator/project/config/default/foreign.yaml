# The cluster has no CRD for these, so the guide must leave them out.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: shop}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: shop-webhook}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: shop}
