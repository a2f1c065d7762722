# The image of a node, which also contains the kvstore tool. Build it from the repository root:
#   docker build -f KvStore.Node/Dockerfile -t kvstore-node .
FROM mcr.microsoft.com/dotnet/sdk:10.0 AS build
WORKDIR /source

# Packages change less often than source files, so they are restored in a separate, cached layer.
COPY global.json Directory.Build.props Directory.Packages.props ./
COPY KvStore.ServiceDefaults/KvStore.ServiceDefaults.csproj KvStore.ServiceDefaults/
COPY KvStore.Raft/KvStore.Raft.csproj KvStore.Raft/
COPY KvStore.Storage/KvStore.Storage.csproj KvStore.Storage/
COPY KvStore.Resp/KvStore.Resp.csproj KvStore.Resp/
COPY KvStore.Scripting/KvStore.Scripting.csproj KvStore.Scripting/
COPY KvStore.Backup/KvStore.Backup.csproj KvStore.Backup/
COPY KvStore.Cli/KvStore.Cli.csproj KvStore.Cli/
COPY KvStore.Node/KvStore.Node.csproj KvStore.Node/
RUN dotnet restore KvStore.Cli --use-current-runtime && dotnet restore KvStore.Node --use-current-runtime

COPY KvStore.ServiceDefaults KvStore.ServiceDefaults
COPY KvStore.Raft KvStore.Raft
COPY KvStore.Storage KvStore.Storage
COPY KvStore.Resp KvStore.Resp
COPY KvStore.Scripting KvStore.Scripting
COPY KvStore.Backup KvStore.Backup
COPY KvStore.Cli KvStore.Cli
COPY KvStore.Node KvStore.Node

# Both programs share /app, so the image contains RocksDB once. The node is published last, so that its ReadyToRun
# builds of the shared assemblies replace the tool's copies.
RUN for project in KvStore.Cli KvStore.Node; do \
        dotnet publish $project --no-restore --configuration Release --use-current-runtime --self-contained false \
            -p:UseAppHost=false -p:RunAnalyzers=false --output /app || exit 1; \
    done

FROM mcr.microsoft.com/dotnet/aspnet:10.0

# A volume mounted at one of these paths inherits this owner. DATA_DIR defaults to /data/<NODE_ID>.
RUN mkdir /data /secret /backups && chown $APP_UID:$APP_UID /data /secret /backups
RUN printf '#!/bin/sh\nexec dotnet /app/KvStore.Cli.dll "$@"\n' >/usr/local/bin/kvstore \
    && chmod 755 /usr/local/bin/kvstore
VOLUME /data
WORKDIR /
USER $APP_UID
COPY --from=build /app /app
EXPOSE 8080 6379
HEALTHCHECK --interval=5s --timeout=10s --start-period=120s CMD ["dotnet", "/app/KvStore.Node.dll", "--health-check"]
ENTRYPOINT ["dotnet", "/app/KvStore.Node.dll"]
