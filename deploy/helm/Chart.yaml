apiVersion: v2
name: quorate
description: Nodes of quorate, a ledger that several parties share
type: application
version: 0.8.0
appVersion: 0.8.0
# From this release on, a disruption budget has `unhealthyPodEvictionPolicy` by default.
kubeVersion: ">=1.27.0-0"
