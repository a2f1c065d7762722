apiVersion: v2
name: kvstore
description: A replicated key-value store for Redis and HTTP clients
type: application
# A release sets both versions to its tag. In a checkout, the chart runs the images that you have built yourself.
version: 0.0.0-dev
appVersion: latest
kubeVersion: ">=1.27.0-0"
keywords: [kvstore, redis, raft, database]
