using System.Collections.Concurrent;
using System.Net;

namespace KvStore.Web.Cluster;

/// <summary>
/// The reads that a node offers: what it shows now, what a session has seen at least, and what is newest in the
/// cluster.
/// </summary>
internal enum ReadKind { Local, Session, Latest }

/// <summary>What a read gave.</summary>
/// <param name="Value">The value with its version; null when there is none.</param>
/// <param name="Error">Why there was no answer; null when there was one.</param>
/// <param name="SentTo">The leader, when the node sent the reader there.</param>
internal sealed record ProbeRead(KeyInfo? Value, TimeSpan Took, string? Error, string? SentTo);

/// <summary>
/// Writes a key at the leader, and the moment that the answer is there reads it from every node in each way.
/// </summary>
/// <param name="value">The value; null to read only.</param>
/// <param name="token">The session's token from the write before; null when there is none.</param>
internal sealed class WriteReadProbe(
    NodeClient client, ClusterView view, string key, string? value, string? token = null)
{
    private readonly ConcurrentDictionary<(NodeView Node, ReadKind Kind), ProbeRead> _reads = [];

    /// <summary>The nodes that are read.</summary>
    public IReadOnlyList<NodeView> Nodes => view.Nodes;

    /// <summary>Whether the write has no answer yet.</summary>
    public bool IsWriting { get; private set; } = value is not null;

    /// <summary>What the session has seen; null before its first write.</summary>
    public string? Token => Answer?.Token ?? token;

    public string? TraceId { get; private set; }

    /// <summary>The leader's answer; null without success.</summary>
    public WriteResponse? Answer { get; private set; }

    /// <summary>Why there was no success; null when there was.</summary>
    public string? Error { get; private set; }

    /// <summary>How long the client waited for success.</summary>
    public TimeSpan Took { get; private set; }

    /// <summary>What a read gave; null before its answer.</summary>
    public ProbeRead? Read(NodeView node, ReadKind kind) => _reads.GetValueOrDefault((node, kind));

    /// <summary>Whether a read did not see the write, which the client knew to have succeeded.</summary>
    public bool IsStale(ProbeRead? read) => read is { Error: null } && Answer?.Version > (read.Value?.Version ?? 0);

    /// <summary>How many nodes do not show the write in a local read.</summary>
    public int StaleCount => Nodes.Count(node => IsStale(Read(node, ReadKind.Local)));

    /// <summary>Writes, and reads.</summary>
    /// <param name="changed">Called after each read, from any thread.</param>
    /// <param name="cancellationToken">Ends the waiting; the write goes on.</param>
    public async Task RunAsync(Action changed, CancellationToken cancellationToken)
    {
        if (value is not null)
        {
            await WriteAsync(value, cancellationToken);
        }

        await Task.WhenAll(Nodes.SelectMany(node => Enum.GetValues<ReadKind>().Select(async kind =>
        {
            _reads[(node, kind)] = await ReadAsync(node, kind, cancellationToken);
            changed();
        })));
    }

    private async Task WriteAsync(string value, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var traceParent = NodeClient.TraceParent(isSampled: true);
        TraceId = traceParent.Split('-')[1];
        try
        {
            var leader = view.Leader ?? throw new NodeException("Nobody leads the cluster now. Nothing was written.");
            Answer = await client.WriteAsync(leader.Address, key, value, traceParent, cancellationToken);
        }
        catch (NodeException e)
        {
            Error = e.Message;
        }

        Took = Stopwatch.GetElapsedTime(start);
        IsWriting = false;
    }

    private async Task<ProbeRead> ReadAsync(NodeView node, ReadKind kind, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var sentTo = (string?)null;
        var query = kind switch
        {
            ReadKind.Session when Token is not null => $"?after={Token}",
            ReadKind.Latest => "?latest=true",
            _ => "",
        };
        try
        {
            KeyInfo? read;
            try
            {
                read = await client.ReadKeyAsync(node.Address, key, query, cancellationToken);
            }
            catch (NodeException e) when (e.Status == HttpStatusCode.TemporaryRedirect && view.Leader is not null)
            {
                sentTo = view.Leader.Name;
                read = await client.ReadKeyAsync(view.Leader.Address, key, query, cancellationToken);
            }

            return new(read, Stopwatch.GetElapsedTime(start), null, sentTo);
        }
        catch (NodeException e)
        {
            return new(null, Stopwatch.GetElapsedTime(start), e.Message, sentTo);
        }
    }
}
