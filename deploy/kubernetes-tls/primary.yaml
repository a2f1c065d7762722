apiVersion: apps/v1
kind: Deployment
metadata:
  name: primary
  namespace: kvstore
spec:
  template:
    spec:
      containers:
        - name: proxy
          env:
            - name: NODES
              value: kvstore-0=https://kvstore-0:8080,kvstore-1=https://kvstore-1:8080,kvstore-2=https://kvstore-2:8080,kvstore-3=https://kvstore-3:8080,kvstore-4=https://kvstore-4:8080,kvstore-5=https://kvstore-5:8080
            - {name: ASPNETCORE_URLS, value: "https://*:8090"}
            - {name: TLS_CERT_FILE, value: /certificates/tls.crt}
            - {name: TLS_KEY_FILE, value: /certificates/tls.key}
            - {name: TLS_CA_CERT_FILE, value: /certificates/ca.crt}
          startupProbe:
            httpGet: {scheme: HTTPS}
          livenessProbe:
            httpGet: {scheme: HTTPS}
          readinessProbe:
            httpGet: {scheme: HTTPS}
          volumeMounts:
            - {name: certificates, mountPath: /certificates, readOnly: true}
      volumes:
        - name: certificates
          secret: {secretName: kvstore-tls}
