apiVersion: v1
kind: Service
metadata:
  {{- include "detcd.metadata" (list . "") | nindent 2 }}
spec:
  # Headless service. Members need each other's DNS names before they can become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "detcd.labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "detcd.metadata" (list . "-client") | nindent 2 }}
spec:
  # For clients that take one address. They cannot leave a member that is cut off.
  selector:
    {{- include "detcd.labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
