using System.Collections.Concurrent;
using System.Net;
using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>
/// Demonstrates stale reads: writes a key to the leader, then immediately reads it from every node at every
/// <see cref="ReadConsistency"/>.
/// </summary>
/// <param name="value">The value to write, or null to skip the write.</param>
/// <param name="previousToken">The session token from the previous probe, or null if there is none.</param>
internal sealed class WriteReadProbe(
    NodeClient client, ClusterStatus view, string key, string? value, string? previousToken = null)
{
    private readonly ConcurrentDictionary<(PolledNode Node, ReadConsistency Consistency), ProbeRead> _reads = [];

    /// <summary>The nodes that the probe reads from. Learners serve no reads.</summary>
    public IReadOnlyList<PolledNode> Nodes { get; } = [.. view.Nodes.Where(node => !node.IsLearner)];

    /// <summary>Whether the probe writes, and does not only read.</summary>
    public bool HasWrite => value is not null;

    /// <summary>Whether the write has yet to complete.</summary>
    public bool IsWriting { get; private set; } = value is not null;

    /// <summary>The latest session token, or null before the session's first successful write.</summary>
    public string? SessionToken => WriteResponse?.Token ?? previousToken;

    /// <summary>The leader's response, or null unless the write succeeded.</summary>
    public WriteInfo? WriteResponse { get; private set; }

    /// <summary>Why the write failed, or null if it did not.</summary>
    public string? WriteError { get; private set; }

    /// <summary>How long the write took.</summary>
    public TimeSpan WriteLatency { get; private set; }

    /// <summary>The number of nodes whose local read was stale.</summary>
    public int StaleNodeCount => Nodes.Count(node => IsStale(GetRead(node, ReadConsistency.Local)));

    /// <summary>The number of nodes whose local read has failed, or has not completed.</summary>
    public int UnknownNodeCount => Nodes.Count(node => GetRead(node, ReadConsistency.Local) is not { Error: null });

    /// <summary>Returns the result of one read, or null if it has not completed.</summary>
    public ProbeRead? GetRead(PolledNode node, ReadConsistency consistency) =>
        _reads.GetValueOrDefault((node, consistency));

    /// <summary>Returns whether a read missed the write even though the write had already succeeded.</summary>
    public bool IsStale(ProbeRead? read) =>
        read is { Error: null } && WriteResponse?.Version > (read.Found?.Version ?? 0);

    /// <summary>Performs the write, then all reads concurrently.</summary>
    /// <param name="onReadCompleted">Called after each read, on any thread.</param>
    /// <param name="cancellationToken">Stops waiting. A write that was already sent may still take effect.</param>
    public async Task RunAsync(Action onReadCompleted, CancellationToken cancellationToken)
    {
        if (value is not null)
        {
            await WriteAsync(value, cancellationToken);
        }

        await Task.WhenAll(
            from node in Nodes
            from consistency in Enum.GetValues<ReadConsistency>()
            select ReadAndRecordAsync(node, consistency));

        async Task ReadAndRecordAsync(PolledNode node, ReadConsistency consistency)
        {
            _reads[(node, consistency)] = await ReadAsync(node, consistency, cancellationToken);
            onReadCompleted();
        }
    }

    private async Task WriteAsync(string value, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var traceId = ActivityTraceId.CreateRandom();
        try
        {
            var leader = Leadership.Require(view);
            WriteResponse = await client.WriteAsync(leader.Address, new(key, value), traceId, cancellationToken);
        }
        catch (NodeException e)
        {
            WriteError = e.Message;
        }

        WriteLatency = Stopwatch.GetElapsedTime(start);
        IsWriting = false;
    }

    private async Task<ProbeRead> ReadAsync(
        PolledNode node, ReadConsistency consistency, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        var query = consistency switch
        {
            ReadConsistency.Session when SessionToken is not null => $"?after={SessionToken}",
            ReadConsistency.Latest => "?latest=true",
            _ => "",
        };
        ActivityTraceId? traceId = consistency == ReadConsistency.Latest ? ActivityTraceId.CreateRandom() : null;
        string? redirectedTo = null;
        try
        {
            TextValue? found;
            try
            {
                found = await client.ReadAsync(node.Address, key, query, traceId, cancellationToken);
            }
            catch (NodeException e) when (e.StatusCode == HttpStatusCode.TemporaryRedirect && view.Leader is not null)
            {
                redirectedTo = view.Leader.Id;
                found = await client.ReadAsync(view.Leader.Address, key, query, traceId, cancellationToken);
            }

            return new ProbeRead(found, Stopwatch.GetElapsedTime(start), Error: null, redirectedTo, traceId);
        }
        catch (NodeException e)
        {
            var error = e.StatusCode == HttpStatusCode.NotFound ? null : e.Message;
            return new ProbeRead(Found: null, Stopwatch.GetElapsedTime(start), error, redirectedTo, traceId);
        }
    }
}
