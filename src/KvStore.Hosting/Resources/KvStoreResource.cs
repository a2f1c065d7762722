using KvStore.Client;

namespace Aspire.Hosting.ApplicationModel;

/// <summary>
/// A KvStore cluster: nodes that replicate the same data and elect a leader. Clients connect to the primary endpoint,
/// which always reaches the leader. Arguments and environment variables set on this resource apply to every node, and a
/// certificate also to the primary endpoint.
/// </summary>
/// <remarks>With <c>WithShards</c>, it is the first of the <see cref="Shards"/>, which share its settings.</remarks>
[AspireExport(ExposeProperties = true)]
public sealed class KvStoreResource
    : Resource, IResourceWithConnectionString, IResourceWithArgs, IResourceWithEnvironment, IResourceWithWaitSupport
{
    internal const int MaxFollowers = 8;

    /// <param name="name">The name of the resource.</param>
    /// <param name="prefix">See <see cref="Prefix"/>.</param>
    /// <param name="root">The first shard, if this is a further one.</param>
    internal KvStoreResource(string name, string prefix, KvStoreResource? root = null)
        : base(name)
    {
        Prefix = prefix;
        Root = root ?? this;
        Shards = [this];
    }

    /// <summary>All shards, each with nodes and a primary endpoint of its own. Without shards, only this.</summary>
    public IReadOnlyList<KvStoreResource> Shards { get => IsRoot ? field : Root.Shards; internal set; }

    /// <summary>
    /// The voters, followed by the <see cref="ReadReplicas"/>. The first is the preferred leader, which takes over
    /// whenever it is available.
    /// </summary>
    public IReadOnlyList<KvStoreNodeResource> Nodes => [.. Voters.Take(FollowerCount + 1), .. ReadReplicas];

    /// <summary>The nodes that <c>WithReadReplicas</c> has added.</summary>
    public IReadOnlyList<KvStoreNodeResource> ReadReplicas => ReplicaNodes;

    /// <summary>The proxy behind <see cref="PrimaryEndpoint"/> and <see cref="HttpEndpoint"/>.</summary>
    public KvStorePrimaryResource Primary { get; internal set; } = null!;

    /// <summary>The cluster page: the web UI that shows the state of the nodes.</summary>
    public KvStorePageResource Page { get => IsRoot ? field : Root.Page; internal set; } = null!;

    /// <summary>The password for Redis and HTTP clients, or null if they need none.</summary>
    public ParameterResource? PasswordParameter { get => IsRoot ? field : Root.PasswordParameter; internal set; }

    /// <summary>The cluster secret, which authenticates peers and admin requests.</summary>
    public required ParameterResource SecretParameter { get; init; }

    /// <summary>The Redis endpoint that always reaches the leader.</summary>
    public EndpointReference PrimaryEndpoint => Primary.RedisEndpoint;

    /// <summary>The Redis endpoint whose reads are answered by followers, and are never stale.</summary>
    public EndpointReference ReaderEndpoint => Primary.ReaderEndpoint;

    /// <summary>The HTTP endpoint that always reaches the leader.</summary>
    public EndpointReference HttpEndpoint => Primary.HttpEndpoint;

    /// <summary>
    /// The URI of the primary endpoint: <c>redis://:password@host:port</c>. The scheme is <c>rediss</c> if TLS is
    /// enabled.
    /// </summary>
    public ReferenceExpression UriExpression => CreateUri(PrimaryEndpoint, user: "");

    /// <summary>
    /// The URI of the HTTP API, with the credentials: <c>http://default:password@host:port</c>. An
    /// <see cref="HttpClient"/> ignores those, and must send the password as a bearer token.
    /// </summary>
    public ReferenceExpression HttpUriExpression => CreateUri(HttpEndpoint, user: "default");

    /// <summary>
    /// A StackExchange.Redis connection string for the primary and the reader endpoint:
    /// <c>host:port,host:port,password=…</c>, followed by <c>ssl=true</c> if TLS is enabled, and by a timeout that
    /// outlasts a failover. With shards it names each primary endpoint, so that any may be down, and has
    /// <c>allowAdmin=true</c> for the client's health check. The shards then name their reader endpoints themselves.
    /// </summary>
    public ReferenceExpression ConnectionStringExpression => ShardName is null
        ? CreateConnectionString([PrimaryEndpoint, ReaderEndpoint])
        : CreateConnectionString(Shards.Take(Root.ShardCount).Select(shard => shard.PrimaryEndpoint));

    /// <summary>The URI of the reader endpoint: <c>redis://:password@host:port</c>, or <c>rediss</c>.</summary>
    public ReferenceExpression ReaderUriExpression => CreateUri(ReaderEndpoint, user: "");

    /// <summary>
    /// A StackExchange.Redis connection string for the reader endpoint alone, whose client reads from followers without
    /// <c>PreferReplica</c>. With shards it still needs that flag, because it also discovers the primary endpoints.
    /// </summary>
    public ReferenceExpression ReaderConnectionStringExpression => CreateReaderConnectionString();

    /// <summary>
    /// The voters among the <see cref="Nodes"/>, followed by the surplus ones: those that have data from a run with
    /// more followers. The cluster may need their votes, so they run until the AppHost has removed them.
    /// </summary>
    internal List<KvStoreNodeResource> Voters { get; } = [];

    /// <inheritdoc cref="ReadReplicas"/>
    internal List<KvStoreNodeResource> ReplicaNodes { get; } = [];

    /// <summary>Every node that runs.</summary>
    internal List<KvStoreNodeResource> AllNodes => [.. Voters, .. ReplicaNodes];

    /// <summary>The resource that <c>AddKvStore</c> has returned, which has the settings of all shards.</summary>
    internal KvStoreResource Root { get; }

    internal bool IsRoot => Root == this;

    /// <summary>The value of <c>SHARD</c>; null without shards.</summary>
    internal string? ShardName { get; set; }

    /// <summary>The count passed to <c>WithShards</c>. Further <see cref="Shards"/> run until they are empty.</summary>
    internal int ShardCount { get; set; } = 1;

    /// <summary>Whether this is a surplus shard that has given up its slots.</summary>
    internal bool IsRemoved { get; set; }

    /// <summary>The count passed to <c>WithFollowers</c>.</summary>
    internal int FollowerCount { get => IsRoot ? field : Root.FollowerCount; set; }

    /// <summary>The count passed to <c>WithReadReplicas</c>.</summary>
    internal int ReadReplicaCount { get => IsRoot ? field : Root.ReadReplicaCount; set; }

    /// <summary>The status as of the last poll.</summary>
    internal ClusterStatus Status { get; set; } = new([]);

    /// <summary>Held while <see cref="Status"/> is refreshed and published.</summary>
    internal SemaphoreSlim StatusLock { get; } = new(1);

    /// <summary>Whether <c>AddKvStore</c> added <see cref="PasswordParameter"/> to the application.</summary>
    internal bool IsPasswordGenerated { get; set; }

    /// <summary>The prefix of the names of the child resources and the generated secrets.</summary>
    internal string Prefix { get; }

    /// <summary>The quorum passed to <c>WithWriteQuorum</c>, or null if that method was not called.</summary>
    internal int? WriteQuorum { get => IsRoot ? field : Root.WriteQuorum; set; }

    /// <summary>The directory that contains each node's data directory in run mode.</summary>
    internal string DataPath { get => IsRoot ? field : Path.Combine(Root.DataPath, ShardName!); set; } =
        Path.Combine(Path.GetTempPath(), $"kvstore-{Path.GetRandomFileName()}");

    /// <summary>Whether <see cref="DataPath"/> is deleted when the application stops.</summary>
    internal bool IsDataTemporary { get => IsRoot ? field : Root.IsDataTemporary; set; } = true;

    /// <summary>Whether the configured data, backups and host port are left alone, as in a test.</summary>
    internal bool IsIsolated { get => IsRoot ? field : Root.IsIsolated; init; }

    /// <summary>Whether the nodes' containers share a volume for backups.</summary>
    internal bool HasBackupVolume { get; set; }

    /// <summary>Creates the mount that holds a node's data in a published cluster.</summary>
    internal Func<KvStoreNodeResource, ContainerMountAnnotation> CreateDataMount { get; set; } = null!;

    IEnumerable<KeyValuePair<string, ReferenceExpression>> IResourceWithConnectionString.GetConnectionProperties()
    {
        yield return new("Host", ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.Host)}"));
        yield return new("Port", ReferenceExpression.Create($"{PrimaryEndpoint.Property(EndpointProperty.Port)}"));
        if (PasswordParameter is not null)
        {
            yield return new("Password", ReferenceExpression.Create($"{PasswordParameter}"));
        }

        yield return new("Uri", UriExpression);
        yield return new("HttpUri", HttpUriExpression);
        yield return new("ReaderUri", ReaderUriExpression);
    }

    /// <summary>Creates the URI of an endpoint, with the credentials.</summary>
    /// <remarks>Do not nest the result in another expression, or a manifest loses the password's encoding.</remarks>
    internal ReferenceExpression CreateUri(EndpointReference endpoint, string user, string path = "")
    {
        var scheme = endpoint.Property(EndpointProperty.Scheme);
        var address = endpoint.Property(EndpointProperty.HostAndPort);
        return PasswordParameter is null
            ? ReferenceExpression.Create($"{scheme}://{address}{path}")
            : ReferenceExpression.Create($"{scheme}://{user}:{PasswordParameter:uri}@{address}{path}");
    }

    /// <summary>Creates the reader endpoint's connection string, which ends with the given options.</summary>
    internal ReferenceExpression CreateReaderConnectionString(string options = "") =>
        CreateConnectionString(Shards.Take(Root.ShardCount).Select(shard => shard.ReaderEndpoint), options);

    private ReferenceExpression CreateConnectionString(IEnumerable<EndpointReference> endpoints, string options = "")
    {
        var text = new ReferenceExpressionBuilder();
        foreach (var (index, endpoint) in endpoints.Index())
        {
            text.AppendLiteral(index == 0 ? "" : ",");
            text.Append($"{endpoint.Property(EndpointProperty.HostAndPort)}");
        }

        if (PasswordParameter is not null)
        {
            text.Append($",password={PasswordParameter}");
        }

        var tls = PrimaryEndpoint.GetTlsValue(ReferenceExpression.Create($",ssl=true"), ReferenceExpression.Empty);
        text.Append($"{tls}");
        text.AppendLiteral(RedisClientOptions.Format(isSharded: ShardName is not null) + options);
        return text.Build();
    }
}
