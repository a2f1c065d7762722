namespace KvStore.Client;

/// <summary>What the terminal shows once a cluster accepts writes, under the AppHost and under Compose.</summary>
/// <param name="RedisUrl">The primary endpoint for Redis clients, without a password.</param>
/// <param name="HttpUrl">The primary endpoint for HTTP clients, without a password.</param>
/// <param name="PageLink">The link that opens the cluster page.</param>
/// <param name="DashboardLink">The link that opens the Aspire dashboard; null if there is none.</param>
/// <param name="Lag">The simulated lag; null if it is off.</param>
public sealed record ReadyMessage(string RedisUrl, string HttpUrl, string PageLink, string? DashboardLink, LagInfo? Lag)
{
    private const int GlideTimeoutMs = 250;

    // The message goes to logs, so it does not have the password itself.
    private const string Placeholder = "PASSWORD";

    /// <summary>How long to hold the message back for nodes that are still starting, once a quorum is up.</summary>
    public static TimeSpan GracePeriod { get; } = TimeSpan.FromSeconds(10);

    /// <summary>The nodes without which the cluster has become ready.</summary>
    public IReadOnlyList<string> DownNodes { get; init; } = [];

    /// <summary>The reader endpoint, without a password; null if there is none.</summary>
    public string? ReaderUrl { get; init; }

    /// <summary>Where the password is, such as "the parameter x"; null if clients need none.</summary>
    public string? PasswordSource { get; init; }

    /// <summary>Whether the cluster has shards.</summary>
    public bool IsSharded { get; init; }

    /// <summary>
    /// The endpoints as a connection string for StackExchange.Redis, which accepts no URL. It is <see cref="RedisUrl"/>
    /// if the operator has configured something other than a Redis URL.
    /// </summary>
    public string ConnectionString => (Uri.TryCreate(RedisUrl, UriKind.Absolute, out var url) ? url : null) switch
    {
        { Scheme: "redis", Host.Length: > 0 } plain => $"{plain.Authority}{ReplicaAddress}{Options}",
        { Scheme: "rediss", Host.Length: > 0 } secure => $"{secure.Authority}{ReplicaAddress},ssl=true{Options}",
        _ => RedisUrl,
    };

    // Without shards, the client uses only the replicas that its connection string lists.
    private string ReplicaAddress =>
        !IsSharded && Uri.TryCreate(ReaderUrl, UriKind.Absolute, out var url) && url.Host.Length > 0
            ? $",{url.Authority}"
            : "";

    private string Options =>
        (PasswordSource is null ? "" : $",password={Placeholder}") + RedisClientOptions.Format(IsSharded);

    /// <summary>Returns the message as a block of lines, with an empty one before and after it.</summary>
    public override string ToString()
    {
        var lag = Lag is null
            ? "off"
            : $"{Lag.MinDelayMs} to {Lag.MaxDelayMs} ms per write. To turn it off, set it to 0 on the cluster page.";
        if (Lag?.MaxDelayMs >= GlideTimeoutMs)
        {
            lag += $"{Environment.NewLine}                 valkey-glide gives up after {GlideTimeoutMs} ms on writes "
                + "that still apply: raise its requestTimeout.";
        }

        var password = PasswordSource is null
            ? ""
            : $"{Environment.NewLine}  Password       Replace {Placeholder} with {PasswordSource}. "
                + "In a URL, percent-encode it.";
        var reader = ReaderUrl is null ? "" : $"{Environment.NewLine}  Redis reader   {WithCredentials(ReaderUrl)}";
        var headline = DownNodes switch
        {
            [] => "KvStore is ready.",
            [var node] => $"KvStore is ready, but {node} is down. Its log says why.",
            _ => $"KvStore is ready, but {string.Join(", ", DownNodes)} are down. Their logs say why.",
        };
        return $"""

            {headline}

              Redis          {WithCredentials(RedisUrl)}
              Redis in .NET  {ConnectionString}{reader}
              HTTP           {WithCredentials(HttpUrl)}{password}
              Status         kvstore status --node {HttpUrl}
                             To install that tool, run in KvStore's clone: dotnet msbuild tools/Install.proj -t:Tool
              Cluster page   {PageLink}
              Dashboard      {DashboardLink ?? "none"}
              Simulated lag  {lag}

            """;
    }

    private string WithCredentials(string url) =>
        PasswordSource is null ? url : url.Replace("://", $"://default:{Placeholder}@", StringComparison.Ordinal);
}
