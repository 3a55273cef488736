apiVersion: v2
name: strongroom
description: The custody server with a hot standby, the compliance server, an observer or a mirror
type: application
version: 0.10.0
kubeVersion: ">=1.29.0-0"
