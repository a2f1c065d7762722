using KvStore.Client;

namespace Aspire.Hosting.ApplicationModel;

/// <summary>
/// A KvStore cluster: nodes that replicate the same data and elect a leader. Clients connect to the primary endpoint,
/// which always reaches the leader. Arguments and environment variables set on this resource apply to every node, and a
/// certificate also to the primary endpoint.
/// </summary>
[AspireExport(ExposeProperties = true)]
public sealed class KvStoreResource
    : Resource, IResourceWithConnectionString, IResourceWithArgs, IResourceWithEnvironment, IResourceWithWaitSupport
{
    internal const int MaxFollowers = 8;

    internal KvStoreResource(string name, string prefix)
        : base(name)
    {
        Prefix = prefix;
    }

    /// <summary>The nodes. The first is the preferred leader, which takes over whenever it is available.</summary>
    public IReadOnlyList<KvStoreNodeResource> Nodes => [.. AllNodes.Take(FollowerCount + 1)];

    /// <summary>The proxy behind <see cref="PrimaryEndpoint"/> and <see cref="HttpEndpoint"/>.</summary>
    public KvStorePrimaryResource Primary { get; internal set; } = null!;

    /// <summary>The cluster page: the web UI that shows the state of the nodes.</summary>
    public KvStorePageResource Page { get; internal set; } = null!;

    /// <summary>The password for Redis and HTTP clients, or null if they need none.</summary>
    public ParameterResource? PasswordParameter { get; internal set; }

    /// <summary>The cluster secret, which authenticates peers and admin requests.</summary>
    public required ParameterResource SecretParameter { get; init; }

    /// <summary>The Redis endpoint that always reaches the leader.</summary>
    public EndpointReference PrimaryEndpoint => Primary.RedisEndpoint;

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
    /// A StackExchange.Redis connection string for the primary endpoint: <c>host:port,password=…</c>, followed by
    /// <c>ssl=true</c> if TLS is enabled.
    /// </summary>
    public ReferenceExpression ConnectionStringExpression
    {
        get
        {
            var address = PrimaryEndpoint.Property(EndpointProperty.HostAndPort);
            var tls = PrimaryEndpoint.GetTlsValue(ReferenceExpression.Create($",ssl=true"), ReferenceExpression.Empty);
            return PasswordParameter is null
                ? ReferenceExpression.Create($"{address}{tls}")
                : ReferenceExpression.Create($"{address},password={PasswordParameter}{tls}");
        }
    }

    /// <summary>
    /// <see cref="Nodes"/>, followed by the surplus nodes: those that have data from a run with more followers. The
    /// cluster may need their votes, so they run until the AppHost has removed them.
    /// </summary>
    internal List<KvStoreNodeResource> AllNodes { get; } = [];

    /// <summary>The count passed to <c>WithFollowers</c>.</summary>
    internal int FollowerCount { get; set; }

    /// <summary>The status as of the last poll.</summary>
    internal ClusterStatus Status { get; set; } = new([]);

    /// <summary>Held while <see cref="Status"/> is refreshed and published.</summary>
    internal SemaphoreSlim StatusLock { get; } = new(1);

    /// <summary>Whether <c>AddKvStore</c> added <see cref="PasswordParameter"/> to the application.</summary>
    internal bool IsPasswordGenerated { get; set; }

    /// <summary>The prefix of the names of the child resources and the generated secrets.</summary>
    internal string Prefix { get; }

    /// <summary>The quorum passed to <c>WithWriteQuorum</c>, or null if that method was not called.</summary>
    internal int? WriteQuorum { get; set; }

    /// <summary>The directory that contains each node's data directory in run mode.</summary>
    internal string DataPath { get; set; } = Path.Combine(Path.GetTempPath(), $"kvstore-{Path.GetRandomFileName()}");

    /// <summary>Whether <see cref="DataPath"/> is deleted when the application stops.</summary>
    internal bool IsDataTemporary { get; set; } = true;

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
    }

    private ReferenceExpression CreateUri(EndpointReference endpoint, string user)
    {
        var scheme = endpoint.Property(EndpointProperty.Scheme);
        var address = endpoint.Property(EndpointProperty.HostAndPort);
        return PasswordParameter is null
            ? ReferenceExpression.Create($"{scheme}://{address}")
            : ReferenceExpression.Create($"{scheme}://{user}:{PasswordParameter:uri}@{address}");
    }
}
