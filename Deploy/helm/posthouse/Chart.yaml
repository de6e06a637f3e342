apiVersion: v2
name: posthouse
description: A clustered SMTP relay
type: application
version: 0.8.0
appVersion: "0.8.0"
kubeVersion: ">=1.27.0-0"
keywords: [smtp, mail, relay]
