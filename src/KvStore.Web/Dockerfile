# The cluster page's image. Build it from the repository root: docker build -f src/KvStore.Web/Dockerfile -t kvstore-web .
FROM mcr.microsoft.com/dotnet/sdk:11.0 AS build
WORKDIR /source

# Restore in a separate layer, because dependencies change less often than the sources.
COPY global.json Directory.Build.props Directory.Build.targets Directory.Packages.props ./
COPY KvStore.ServiceDefaults/KvStore.ServiceDefaults.csproj KvStore.ServiceDefaults/
COPY src/KvStore.Client/KvStore.Client.csproj src/KvStore.Client/
COPY src/KvStore.Resp/KvStore.Resp.csproj src/KvStore.Resp/
COPY src/KvStore.Transport/KvStore.Transport.csproj src/KvStore.Transport/
COPY src/KvStore.Web/KvStore.Web.csproj src/KvStore.Web/
RUN dotnet restore src/KvStore.Web --use-current-runtime

COPY KvStore.ServiceDefaults KvStore.ServiceDefaults
COPY src/Shared src/Shared
COPY src/KvStore.Client src/KvStore.Client
COPY src/KvStore.Resp src/KvStore.Resp
COPY src/KvStore.Transport src/KvStore.Transport
COPY src/KvStore.Web src/KvStore.Web
RUN dotnet publish src/KvStore.Web --no-restore --configuration Release --use-current-runtime --self-contained false \
    -p:UseAppHost=false -p:RunAnalyzers=false --output /app

FROM mcr.microsoft.com/dotnet/aspnet:11.0

# A volume mounted here inherits this directory's owner.
RUN mkdir /secret /dashboard && chown $APP_UID:$APP_UID /secret /dashboard
ENV HTTP_PORTS=8010
USER $APP_UID
COPY --from=build /app /app
EXPOSE 8010
HEALTHCHECK --interval=5s --timeout=10s --start-period=120s CMD ["dotnet", "/app/KvStore.Web.dll", "--health-check"]
ENTRYPOINT ["dotnet", "/app/KvStore.Web.dll"]
