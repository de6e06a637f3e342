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
    # pod - what a pod does before its node starts, beside it, and before it stops.
    #
    #   pod start    writes the settings and the zone, and becomes the node
    #   pod stop     if the pod is being scaled away: leaves the cluster, and deletes its claim
    #   pod watch    grows the StatefulSet until it has three pods, and one for each member
    #   pod resize SIZE
    set -euo pipefail
    chart=$(dirname "$0")
    etc=${ETC:-/etc/posthouse}
    volume=${VOLUME:-/var/lib/posthouse}
    account=${ACCOUNT:-/var/run/secrets/kubernetes.io/serviceaccount}
    authority=$chart/ca.crt
    [[ -e $authority ]] || authority=$account/ca.crt
    name=${SET:-${POD%-*}}
    statefulset=/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$name
    pause=${PAUSE_SECONDS:-5}

    # ask METHOD PATH [PATCH]: prints the API server's answer without blanks. Fails unless it is 2xx.
    ask() {
        local host=$KUBERNETES_SERVICE_HOST check=-verify_hostname address answer patch=${3:-}
        address=$host:$KUBERNETES_SERVICE_PORT
        [[ $host != *:* ]] || address=[$host]:$KUBERNETES_SERVICE_PORT
        [[ $host != *:* && $host == *[a-z]* ]] || check=-verify_ip
        # The status of openssl tells only how the connection has ended.
        answer=$({ printf '%s\r\n' "$1 $2 HTTP/1.0" "Host: $address" \
            "Content-Type: application/json-patch+json" "Content-Length: ${#patch}" \
            "Authorization: Bearer $(<"$account/token")" "" && printf %s "$patch"; } |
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
        if ((${POD##*-} < 3)); then bash "$0" watch & fi
        exec posthouse serve --config "$etc/posthouse.toml"
    }

    # Sets `size`, and `pods`, which includes those that are still stopping. Fails at a size of 0.
    read_scale() {
        local scale pattern='"spec":\{"replicas":([0-9]+)\},"status":\{"replicas":([0-9]+)'
        scale=$(insist GET "$statefulset/scale") && [[ $scale =~ $pattern ]] || return 1
        size=${BASH_REMATCH[1]}
        pods=${BASH_REMATCH[2]}
    }

    # resize SIZE [FORMER]: with FORMER, only if nobody has changed the size since it was read.
    resize() {
        local at='"path":"/spec/replicas","value"' test=""
        [[ -z ${2:-} ]] || test="{\"op\":\"test\",$at:$2},"
        ask PATCH "$statefulset/scale?fieldManager=posthouse" "[$test{\"op\":\"add\",$at:$1}]" \
            >/dev/null
    }

    # size_for_members LEAST: the node knows its cluster's members also without a quorum.
    size_for_members() {
        local needed=$1 status member="\"name\":\"$name"'-([0-9]+)",("zone":"[^"]*",)?"role"(.*)'
        status=$(timeout 20 posthouse cluster status -o json 2>/dev/null | tr -d ' \n') || true
        while [[ $status =~ $member ]]; do
            needed=$((BASH_REMATCH[1] < needed ? needed : BASH_REMATCH[1] + 1))
            status=${BASH_REMATCH[3]}
        done
        echo "$needed"
    }

    # A member whose pod is gone has not left, so its volume may have a vote or the last copy of a
    # message. That must be seen twice, since this node may be about to learn of its removal.
    watch() {
        local size pods needed seen="" before looks=${LOOKS:--1}
        read_scale || echo "the pod cannot see to the cluster's size; if it stays alone, run:" \
            "kubectl -n $NAMESPACE scale statefulset $name --replicas 3" >&2
        while ((looks-- != 0)); do
            before=$seen
            seen=""
            if TRIES=1 read_scale 2>/dev/null && ((size < 3 || pods <= size)); then
                needed=$(size_for_members 3)
                ((needed <= size)) || seen="from $size to $needed"
            fi
            if [[ $seen ]] && [[ $size -lt 3 || $seen == "$before" ]]; then
                echo "growing $seen pods: a cluster needs three, and one for each member" >&2
                resize "$needed" "$size" || true
            fi
            sleep $((3 * pause))
        done
    }

    # Helm sets a smaller size itself only when it goes back to a revision that has stored one.
    is_rolled_back() {
        local owners
        owners=$(insist GET "$statefulset") && [[ $owners != *'"subresource":"scale"'* ]] &&
            printf %s "${owners//\"manager\":/$'\n'}" | grep '^"helm.*"f:replicas"' >/dev/null
    }

    # A pod cannot take back its deletion, but it can see to its return. Fails if it will not return.
    undo_shrinking() {
        local ordinal=${POD##*-} needed turn
        needed=$(size_for_members $((ordinal < 3 ? 3 : ordinal + 1)))
        # The other pods must see the wrong size too.
        sleep "$pause"
        resize "$needed" "$size" || { read_scale && ((ordinal < size)); } || return 1
        echo "the size was not asked for, or is below three; it is restored, and the pod restarts"
        # The pods stop in turn, so that the cluster keeps its quorum.
        turn=$(((needed - 1 - ordinal) * 4 * pause))
        sleep $((turn < LEAVE_SECONDS ? turn : LEAVE_SECONDS))
    }

    # A pod cannot refuse its stop, but it can wait for a moment at which the cluster can spare it.
    wait_until_spare() {
        local ask=(timeout 60 posthouse cluster health --without "$POD") answer
        # A node also reports no quorum during an election, so that answer must persist.
        for _ in {1..5}; do
            answer=$("${ask[@]}" -o json 2>/dev/null | tr -d ' \n') || true
            [[ $answer == *'"quorum":false'* ]] || break
            sleep 1
        done
        [[ $answer == *'"always_needed":false'* && $answer == *'"allowed":false'* ]] || return 0
        [[ $answer == *'"quorum":true'* ]] || return 0
        "${ask[@]}" --wait 50s || echo "the pod stops although the cluster needs it"
    }

    stop() {
        local size=0 pods
        # In doubt it is a restart: `watch` brings back a member that has lost its pod.
        if ! read_scale || ((${POD##*-} == 0 || ${POD##*-} < size)); then
            # At a size of 0, all pods are meant to stop.
            if ((size > 0)); then wait_until_spare; fi
            # Serve until the Services have dropped the pod. SIGTERM follows.
            sleep "$pause"
            return
        fi
        if ((size < 3)) || is_rolled_back; then
            if undo_shrinking || ((size < 3)); then return; fi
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
    watch) watch ;;
    resize) resize "$2" ;;
    *) echo "usage: pod start | stop | watch | resize SIZE" >&2 && exit 64 ;;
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
kind: Role
metadata:
  name: posthouse-size
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
rules:
  # By these the pods grow to three, and undo a size that would strand mail.
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [posthouse], verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [posthouse], verbs: [patch]}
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
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: posthouse-size
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: posthouse-size}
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
    - {name: peer, port: 7650, targetPort: peer, appProtocol: tcp}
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
      # In SMTP the server speaks first, so a service mesh must not wait to detect the protocol.
      appProtocol: tcp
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
apiVersion: v1
kind: Service
metadata:
  name: posthouse-admin
  namespace: "posthouse"
  labels:
    app.kubernetes.io/name: posthouse
    app.kubernetes.io/instance: "posthouse"
spec:
  # The console and the status are needed most when no node is ready.
  publishNotReadyAddresses: true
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
  annotations:
    posthouse/asked-size: "none"
spec:
  serviceName: posthouse-peers
  # No `replicas`: applying this again must not change the size. The first pod raises it to three.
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
        checksum/settings: 82b669059e8df4ab1642cddd46940150c0f95433cb2082f069383c83b227f90e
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
          image: registry.example.com/posthouse:0.8.0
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
            - {name: LEAVE_SECONDS, value: "810"}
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
              memory: 1Gi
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
