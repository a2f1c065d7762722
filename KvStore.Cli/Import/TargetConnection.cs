using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// Where the keys go: the leader of a cluster, whoever that is by now, or a single server. Of one thread.
/// </summary>
internal sealed class TargetConnection(Uri server) : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1); // An election takes seconds.
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private static readonly string[] Passing = ["READONLY", "LOADING", "TRYAGAIN", "UNKNOWN", "MASTERDOWN"];

    // By the address that was given: what one connection hears of the nodes, all others know when that one is gone.
    private static readonly ConcurrentDictionary<Uri, IReadOnlyList<Uri>> Nodes = new();

    private readonly ManualResetEventSlim _never = new();
    private RespClient? _leader;

    /// <summary>
    /// Sends commands, all over again when their leader was lost. So they should come to the same when made twice.
    /// </summary>
    /// <returns>The reply to each.</returns>
    /// <exception cref="IOException">Nobody has taken them for a minute.</exception>
    public Reply[] Send(int count, Action<RespClient> add)
    {
        for (var since = Stopwatch.GetTimestamp(); ; _never.Wait(Pause))
        {
            string fault;
            try
            {
                _leader ??= FindLeader();
                add(_leader);
                _leader.Flush();
                var replies = new Reply[count];
                for (var i = 0; i < count; i++)
                {
                    replies[i] = _leader.Read();
                }

                if (!replies.Any(IsPassing))
                {
                    return replies;
                }

                fault = replies.First(IsPassing).ToText();
            }
            catch (IOException e)
            {
                fault = e.Message;
            }

            _leader?.Dispose();
            _leader = null;
            if (Stopwatch.GetElapsedTime(since) > Patience)
            {
                throw new IOException($"{server.Host} has taken no writes for a minute: {fault}");
            }
        }
    }

    public void Dispose()
    {
        _leader?.Dispose();
        _never.Dispose();
    }

    private static bool IsPassing(Reply reply) =>
        reply.Kind == ReplyKind.Error && Passing.Any(word => reply.ToText().StartsWith(word, StringComparison.Ordinal));

    /// <summary>
    /// Connects to the leader. Every node of a cluster is a sentinel too, and knows who leads. A single server is none.
    /// </summary>
    /// <exception cref="IOException">Nobody answers.</exception>
    public RespClient FindLeader()
    {
        IOException? fault = null;
        var nodes = Nodes.GetValueOrDefault(server, [server]);
        foreach (var node in nodes)
        {
            try
            {
                using var client = new RespClient(node);
                var others = (client.Ask("SENTINEL", "SENTINELS", "mymaster").Items ?? []).Select(other =>
                {
                    var words = Array.ConvertAll(other.Items!, word => word.ToText());
                    return AddressOf(words[Array.IndexOf(words, "ip") + 1], words[Array.IndexOf(words, "port") + 1]);
                });
                Nodes[server] = [.. nodes.Union(others)];
                return client.Ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").Items is [var host, var port]
                    ? new RespClient(AddressOf(host.ToText(), port.ToText())) : new RespClient(node);
            }
            catch (IOException e)
            {
                fault = e;
            }
        }

        throw fault!;
    }

    // With the password that was given for the first.
    private Uri AddressOf(string host, string port) =>
        new UriBuilder(server) { Host = host, Port = int.Parse(port, CultureInfo.InvariantCulture) }.Uri;
}
