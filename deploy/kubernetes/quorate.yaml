# Three members of Quorate: kubectl apply -f quorate.yaml. For its secrets, first start, scaling and upgrades, see ../README.md
#
# For members to find each other. Their names must be known before they are ready: they become ready by finding each other.
apiVersion: v1
kind: Service
metadata:
  name: quorate-members
  labels: { app.kubernetes.io/name: quorate }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: quorate }
  ports:
    - { name: peers, port: 2380 }
    - { name: clients, port: 2379 }
---
# For clients that want one address: members that serve.
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate }
spec:
  selector: { app.kubernetes.io/name: quorate }
  ports:
    - { name: clients, port: 2379 }
---
# Nodes are drained one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: quorate }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate }
spec:
  replicas: 3
  serviceName: quorate-members
  # All at once: members of a new cluster wait for each other, so the first alone would never be ready. Updates go one by one
  # all the same, each when the one before is ready.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 5
  selector:
    matchLabels: { app.kubernetes.io/name: quorate }
  template:
    metadata:
      labels: { app.kubernetes.io/name: quorate }
    spec:
      # For preStop, and then for the member, which hands over and finishes its calls.
      terminationGracePeriodSeconds: 180
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # The loss of one node must not take two of three voters, so three pods need three nodes.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          minDomains: 3 # to try this on fewer than three nodes, delete this line
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app.kubernetes.io/name: quorate }
      containers:
        - name: quorate
          image: quorate:0.8.0
          args:
            - serve
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/quorate/member
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD_NAME).quorate-members.$(POD_NAMESPACE).svc:2380
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).quorate-members.$(POD_NAMESPACE).svc:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --initial-cluster-token=quorate
            - --join=quorate-members.$(POD_NAMESPACE).svc:2380
            # Run "quorate init" once, by hand. In an init container or a hook, it would found an empty cluster when volumes are lost.
            - --expect=3
            - --zone=$(NODE_NAME)
            - --peer-secret-file=/etc/quorate/secret
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # A new cluster requires this login. One that exists keeps its users, and runs without the file.
            - name: QUORATE_ROOT_PASSWORD_FILE
              value: /etc/quorate/root-password
          ports:
            - { name: clients, containerPort: 2379 }
            - { name: peers, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # A member without a quorum lives, and one that waits for the others, too: killing it helps nobody.
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 3
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            # Kubernetes begins an update with the last pod, whatever the others are like. So a pod that the others need waits for
            # them, two minutes at most. Then services have five seconds to send clients elsewhere.
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    end=$(( $(date +%s) + 120 ))
                    check() {
                      if [ -z "$QUORATE_USER" ] && [ -f "$QUORATE_ROOT_PASSWORD_FILE" ]; then
                        quorate member isolate "$POD_NAME" --dry-run --user root < "$QUORATE_ROOT_PASSWORD_FILE"
                      else
                        quorate member isolate "$POD_NAME" --dry-run
                      fi
                    }
                    while check; [ $? -eq 8 ] && [ "$(date +%s)" -lt "$end" ]; do sleep 2; done
                    sleep 5
          resources:
            requests: { cpu: 250m, memory: 512Mi, ephemeral-storage: 128Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: temporary, mountPath: /tmp }
            - { name: secrets, mountPath: /etc/quorate, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: quorate-peers }
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
