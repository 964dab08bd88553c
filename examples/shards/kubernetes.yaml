# A hunt in 16 pods. When all have finished, kubernetes-merge.yaml merges their results.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: perjury-results
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 2Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: perjury-hunt
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 16
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      # Do not retry a violation or a usage error: both are deterministic.
      - action: FailIndex
        onExitCodes:
          operator: In
          values: [1, 2, 254]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: hunt
          image: perjury:local
          args: [hunt, --runs=100000, --seed=1, --shard=auto/16, --jobs=2, --store=/results]
          resources:
            requests:
              cpu: "2"
              memory: 512Mi
          volumeMounts:
            - name: results
              mountPath: /results
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: perjury-results
