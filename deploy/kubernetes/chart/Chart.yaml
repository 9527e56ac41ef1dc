apiVersion: v2
name: quorumta
description: A highly available SMTP relay with a Raft-replicated queue.
type: application
version: 2.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.25.0-0"
