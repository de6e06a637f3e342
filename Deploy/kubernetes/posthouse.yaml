# Made from Deploy/helm/posthouse by Deploy/kubernetes/generate; see Docs/Guides/Kubernetes.md.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
spec:
  # Any two pods may be voters, or hold both copies of a message.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: posthouse
      app.kubernetes.io/instance: "posthouse"
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
data:
  posthouse.toml: |
    # Each pod fills in its name when it starts.
    [node]
    name = "@POD@"
    hostname = "relay.example.com"
    data = "/var/lib/posthouse/data"
    zone_file = "/var/lib/posthouse/zone"

    [cluster]
    name = "posthouse"
    listen = "0.0.0.0:7650"
    advertise = "@POD@.posthouse-peers:7650"
    # The first three pods always stay. While one of them is silent, no pod founds a cluster.
    join = [
      "posthouse-0.posthouse-peers:7650",
      "posthouse-1.posthouse-peers:7650",
      "posthouse-2.posthouse-peers:7650",
      "posthouse-peers:7650",
    ]
    join_secret_file = "/join/secret"

    [[listener]]
    address = "0.0.0.0:2587"
    certificate = "/tls/tls.crt"
    key = "/tls/tls.key"
    mode = "submission"
    tls = "starttls"

    [relay]
    allow = []

    [delivery]
    needs_pool = true

    [admin]
    listen = "0.0.0.0:8680"
    certificate = "/tls/tls.crt"
    key = "/tls/tls.key"
  values.toml: ""
  pod: |
    #!/bin/bash
    # pod - what a pod does before its node starts, and before it stops.
    #
    #   pod start    writes the settings and the zone, and becomes the node
    #   pod stop     if the pod is being scaled away: leaves the cluster, and deletes its claim
    set -euo pipefail
    chart=$(dirname "$0")
    etc=${ETC:-/etc/posthouse}
    volume=${VOLUME:-/var/lib/posthouse}
    account=${ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
    authority=$chart/ca.crt
    [[ -e $authority ]] || authority=$account/ca.crt

    # ask METHOD PATH: prints the API server's answer without white space. Fails unless it is 2xx.
    ask() {
        local host=$KUBERNETES_SERVICE_HOST check=-verify_hostname address answer
        address=$host:$KUBERNETES_SERVICE_PORT
        [[ $host != *:* ]] || address=[$host]:$KUBERNETES_SERVICE_PORT
        [[ $host != *:* && $host == *[a-z]* ]] || check=-verify_ip
        # The status of openssl tells only how the connection has ended.
        answer=$(printf '%s\r\n' "$1 $2 HTTP/1.0" "Host: $address" \
            "Authorization: Bearer $(<"$account/token")" "" |
            timeout 5 openssl s_client -quiet -verify_return_error "$check" "$host" \
                -CAfile "$authority" -connect "$address" 2>/dev/null) || true
        if [[ $answer != HTTP/1.?" 2"* ]]; then
            : "${answer:=no answer, or a certificate that $authority does not vouch for}"
            echo "the API server has not granted $1 $2: ${answer%%$'\n'*}" >&2
            return 1
        fi
        tr -d ' \r\n' <<<"$answer"
    }

    insist() {
        for _ in $(seq "${TRIES:-5}"); do
            if ask "$@"; then return; fi
            sleep 1
        done
        return 1
    }

    # A machine without a zone counts as one, so that copies at least lie on different machines.
    find_zone() {
        local node label='"topology\.kubernetes\.io/zone":"([^"]+)"'
        if [[ $ZONE ]]; then echo "$ZONE" && return; fi
        if [[ $READS_NODES == true ]]; then
            node=$(insist GET "/api/v1/nodes/$MACHINE") || return 1
            if [[ $node =~ $label ]]; then echo "${BASH_REMATCH[1]}" && return; fi
        fi
        echo "${MACHINE:0:63}"
    }

    start() {
        local zone
        # Mail must not depend on the API server, so the zone of the last start may serve.
        if zone=$(find_zone); then
            echo "$zone" >"$volume/zone"
        else
            echo "the machine's zone is unknown; the pod keeps the one that it had, if any" >&2
            touch "$volume/zone"
        fi
        sed "s/@POD@/$POD/g" "$chart/posthouse.toml" >"$etc/posthouse.toml"
        mkdir -p "$etc/posthouse.d"
        ln -sf "$chart/values.toml" "$etc/posthouse.d/values.toml"
        exec posthouse serve --config "$etc/posthouse.toml"
    }

    # In doubt it is a restart: the cluster forgets a worker that never returns.
    is_scaled_away() {
        local scale size='"spec":\{"replicas":([0-9]+)\}'
        scale=$(insist GET "/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/${POD%-*}/scale") &&
            [[ $scale =~ $size ]] && ((BASH_REMATCH[1] >= 3 && ${POD##*-} >= BASH_REMATCH[1]))
    }

    stop() {
        if ((${POD##*-} < 3)) || ! is_scaled_away; then
            # Serve until the Services have dropped the pod. SIGTERM follows.
            sleep "${PAUSE_SECONDS:-5}"
            return
        fi
        echo "the pod is being scaled away, and leaves the cluster"
        posthouse cluster leave --timeout "${LEAVE_SECONDS}s" || return 0
        [[ $DELETES_CLAIM == true ]] || return 0
        insist DELETE "/api/v1/namespaces/$NAMESPACE/persistentvolumeclaims/data-$POD" >/dev/null
        echo "the pod's volume claim is deleted"
    }

    case ${1:-} in
    start) start ;;
    # Kubernetes keeps no output of a hook, so it goes to the node's log.
    stop) stop >>"${LOG:-/proc/1/fd/2}" 2>&1 ;;
    *) echo "usage: pod start | stop" >&2 && exit 64 ;;
    esac
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "posthouse:posthouse:zones"
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: "posthouse:posthouse:zones"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "posthouse:posthouse:zones"}
subjects:
  - {kind: ServiceAccount, name: posthouse, namespace: "posthouse"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
rules:
  # By this a pod tells a restart from being scaled away.
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [posthouse]
    verbs: [get]
  # Never the claims of the first three pods.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [delete]
    resourceNames:
      - data-posthouse-3
      - data-posthouse-4
      - data-posthouse-5
      - data-posthouse-6
      - data-posthouse-7
      - data-posthouse-8
      - data-posthouse-9
      - data-posthouse-10
      - data-posthouse-11
      - data-posthouse-12
      - data-posthouse-13
      - data-posthouse-14
      - data-posthouse-15
      - data-posthouse-16
      - data-posthouse-17
      - data-posthouse-18
      - data-posthouse-19
      - data-posthouse-20
      - data-posthouse-21
      - data-posthouse-22
      - data-posthouse-23
      - data-posthouse-24
      - data-posthouse-25
      - data-posthouse-26
      - data-posthouse-27
      - data-posthouse-28
      - data-posthouse-29
      - data-posthouse-30
      - data-posthouse-31
      - data-posthouse-32
      - data-posthouse-33
      - data-posthouse-34
      - data-posthouse-35
      - data-posthouse-36
      - data-posthouse-37
      - data-posthouse-38
      - data-posthouse-39
      - data-posthouse-40
      - data-posthouse-41
      - data-posthouse-42
      - data-posthouse-43
      - data-posthouse-44
      - data-posthouse-45
      - data-posthouse-46
      - data-posthouse-47
      - data-posthouse-48
      - data-posthouse-49
      - data-posthouse-50
      - data-posthouse-51
      - data-posthouse-52
      - data-posthouse-53
      - data-posthouse-54
      - data-posthouse-55
      - data-posthouse-56
      - data-posthouse-57
      - data-posthouse-58
      - data-posthouse-59
      - data-posthouse-60
      - data-posthouse-61
      - data-posthouse-62
      - data-posthouse-63
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: posthouse}
subjects:
  - {kind: ServiceAccount, name: posthouse, namespace: "posthouse"}
---
apiVersion: v1
kind: Service
metadata:
  name: posthouse-peers
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Nodes become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
  ports:
    - {name: peer, port: 7650, targetPort: peer}
    # For the ServiceMonitor, which must see each pod once, ready or not.
    - {name: https, port: 8680, targetPort: admin}
---
apiVersion: v1
kind: Service
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
  ports:
    - name: "submission"
      port: 587
      targetPort: "submission"
---
apiVersion: v1
kind: Service
metadata:
  name: posthouse-http
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
  ports:
    - {name: https, port: 8680, targetPort: admin}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: posthouse
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
spec:
  serviceName: posthouse-peers
  replicas: 3
  # A pod becomes ready only together with others. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # Only the pod knows when its volume is no longer needed.
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  selector:
    matchLabels:
      app.kubernetes.io/name: posthouse
      app.kubernetes.io/instance: "posthouse"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: posthouse
        app.kubernetes.io/instance: "posthouse"
      annotations:
        checksum/settings: b03c053eab489868264fe412162115f4325775313cc39b52fcb93dcb1ef08149
    spec:
      serviceAccountName: posthouse
      terminationGracePeriodSeconds: 900
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: posthouse
                    app.kubernetes.io/instance: "posthouse"
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: posthouse
              app.kubernetes.io/instance: "posthouse"
      securityContext:
        fsGroup: 10025
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10025
        runAsNonRoot: true
        runAsUser: 10025
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: posthouse
          image: registry.example.com/posthouse:0.4.0
          imagePullPolicy: IfNotPresent
          command: [bash, /chart/pod, start]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: READS_NODES, value: "true"}
            - {name: DELETES_CLAIM, value: "true"}
            - {name: LEAVE_SECONDS, value: "840"}
          ports:
            - {name: "submission", containerPort: 2587}
            - {name: peer, containerPort: 7650}
            - {name: admin, containerPort: 8680}
          # /livez does not depend on the quorum, so an outage causes no restarts. It answers once
          # the pod has found a cluster.
          startupProbe:
            httpGet: {scheme: HTTPS, port: admin, path: /livez}
            periodSeconds: 2
            failureThreshold: 900
          # Patient, since a restart only adds to the load of a machine that is short of CPU.
          livenessProbe:
            httpGet: {scheme: HTTPS, port: admin, path: /livez}
            timeoutSeconds: 10
            failureThreshold: 18
          readinessProbe:
            httpGet: {scheme: HTTPS, port: admin, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              exec:
                command: [bash, /chart/pod, stop]
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/posthouse}
            - {name: etc, mountPath: /etc/posthouse}
            - {name: chart, mountPath: /chart, readOnly: true}
            - {name: join, mountPath: /join, readOnly: true}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - {name: etc, emptyDir: {}}
        - {name: chart, configMap: {name: posthouse}}
        - name: join
          secret:
            secretName: "posthouse-join"
            defaultMode: 0440
        - name: tls
          secret: {secretName: "posthouse-tls", defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
