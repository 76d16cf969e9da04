apiVersion: v2
name: torc
description: A distributed key-value store that speaks HTTP and the protocols of Redis and DynamoDB
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
