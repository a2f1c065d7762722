# The image of a node, which also contains the kvstore tool. Build it from the repository root:
#   docker build -f KvStore.Node/Dockerfile -t kvstore-node .
FROM mcr.microsoft.com/dotnet/sdk:11.0 AS build
WORKDIR /source

# Packages change less often than source files, so they are restored in a separate, cached layer.
COPY global.json Directory.Build.props Directory.Build.targets Directory.Packages.props ./
COPY KvStore.ServiceDefaults/KvStore.ServiceDefaults.csproj KvStore.ServiceDefaults/
COPY src/KvStore.Client/KvStore.Client.csproj src/KvStore.Client/
COPY src/KvStore.Raft/KvStore.Raft.csproj src/KvStore.Raft/
COPY src/KvStore.Storage/KvStore.Storage.csproj src/KvStore.Storage/
COPY src/KvStore.Resp/KvStore.Resp.csproj src/KvStore.Resp/
COPY src/KvStore.Rdb/KvStore.Rdb.csproj src/KvStore.Rdb/
COPY src/KvStore.Commands/KvStore.Commands.csproj src/KvStore.Commands/
COPY src/KvStore.Scripting/KvStore.Scripting.csproj src/KvStore.Scripting/
COPY src/KvStore.Search/KvStore.Search.csproj src/KvStore.Search/
COPY src/KvStore.Transport/KvStore.Transport.csproj src/KvStore.Transport/
COPY src/KvStore.Proxy/KvStore.Proxy.csproj src/KvStore.Proxy/
COPY src/KvStore.Backup/KvStore.Backup.csproj src/KvStore.Backup/
COPY tools/KvStore.Cli/KvStore.Cli.csproj tools/KvStore.Cli/
COPY KvStore.Node/KvStore.Node.csproj KvStore.Node/
RUN dotnet restore tools/KvStore.Cli --use-current-runtime && dotnet restore KvStore.Node --use-current-runtime

COPY KvStore.ServiceDefaults KvStore.ServiceDefaults
COPY src/Shared src/Shared
COPY src/KvStore.Client src/KvStore.Client
COPY src/KvStore.Raft src/KvStore.Raft
COPY src/KvStore.Storage src/KvStore.Storage
COPY src/KvStore.Resp src/KvStore.Resp
COPY src/KvStore.Rdb src/KvStore.Rdb
COPY src/KvStore.Commands src/KvStore.Commands
COPY src/KvStore.Scripting src/KvStore.Scripting
COPY src/KvStore.Search src/KvStore.Search
COPY src/KvStore.Transport src/KvStore.Transport
COPY src/KvStore.Proxy src/KvStore.Proxy
COPY src/KvStore.Backup src/KvStore.Backup
COPY tools/KvStore.Cli tools/KvStore.Cli
COPY KvStore.Node KvStore.Node

# Both programs share /app, so the image contains RocksDB once. The node is published last, so that its ReadyToRun
# builds of the shared assemblies replace the tool's copies.
RUN for project in tools/KvStore.Cli KvStore.Node; do \
        dotnet publish $project --no-restore --configuration Release --use-current-runtime --self-contained false \
            -p:UseAppHost=false -p:RunAnalyzers=false --output /app || exit 1; \
    done

FROM mcr.microsoft.com/dotnet/aspnet:11.0

# A volume mounted at one of these paths inherits this owner. DATA_DIR defaults to /data/<NODE_ID>.
RUN mkdir /data /secret /backups && chown $APP_UID:$APP_UID /data /secret /backups
RUN printf '#!/bin/sh\nexec dotnet /app/KvStore.Cli.dll "$@"\n' >/usr/local/bin/kvstore \
    && chmod 755 /usr/local/bin/kvstore
VOLUME /data
WORKDIR /
USER $APP_UID
COPY --from=build /app /app

# A node listens on the first two ports, and a proxy on the others.
EXPOSE 8080 6379 8090 6390 6391
HEALTHCHECK --interval=5s --timeout=10s --start-period=120s CMD ["dotnet", "/app/KvStore.Node.dll", "--health-check"]
ENTRYPOINT ["dotnet", "/app/KvStore.Node.dll"]
