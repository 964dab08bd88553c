# Merges the results of kubernetes.yaml; `kubectl logs job/perjury-merge` shows the summary.
apiVersion: batch/v1
kind: Job
metadata:
  name: perjury-merge
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: merge
          image: perjury:local
          args: [merge, --store=/results]
          volumeMounts:
            - name: results
              mountPath: /results
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: perjury-results
