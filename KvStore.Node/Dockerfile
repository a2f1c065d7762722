# The image of KvStore.Node. Build it in the folder above: docker build -f KvStore.Node/Dockerfile -t kvstore-node .
FROM mcr.microsoft.com/dotnet/sdk:10.0 AS build
WORKDIR /source

# What is restored changes less often than the sources: a layer of its own.
COPY global.json Directory.Build.props Directory.Packages.props ./
COPY KvStore.ServiceDefaults/KvStore.ServiceDefaults.csproj KvStore.ServiceDefaults/
COPY KvStore.Raft/KvStore.Raft.csproj KvStore.Raft/
COPY KvStore.Storage/KvStore.Storage.csproj KvStore.Storage/
COPY KvStore.Resp/KvStore.Resp.csproj KvStore.Resp/
COPY KvStore.Scripting/KvStore.Scripting.csproj KvStore.Scripting/
COPY KvStore.Node/KvStore.Node.csproj KvStore.Node/
RUN dotnet restore KvStore.Node --use-current-runtime

COPY KvStore.ServiceDefaults KvStore.ServiceDefaults
COPY KvStore.Raft KvStore.Raft
COPY KvStore.Storage KvStore.Storage
COPY KvStore.Resp KvStore.Resp
COPY KvStore.Scripting KvStore.Scripting
COPY KvStore.Node KvStore.Node
RUN dotnet publish KvStore.Node --no-restore --configuration Release --use-current-runtime --self-contained false \
    -p:UseAppHost=false -p:RunAnalyzers=false --output /app

FROM mcr.microsoft.com/dotnet/aspnet:10.0

# A volume that is mounted here gets this owner. Databases are in /data/<NODE_ID>, as DATA_DIR says by default, and backups
# beside them.
RUN mkdir /data /secret && chown $APP_UID:$APP_UID /data /secret
VOLUME /data
WORKDIR /
USER $APP_UID
COPY --from=build /app /app
EXPOSE 8080 6379
HEALTHCHECK --interval=5s --timeout=10s --start-period=120s CMD ["dotnet", "/app/KvStore.Node.dll", "--health-check"]
ENTRYPOINT ["dotnet", "/app/KvStore.Node.dll"]
