using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;

namespace KvStore.Cli.Export;

/// <summary>
/// A cluster or a shard that is exported to a server: the connection to its leader, and how far the target has followed
/// it. Not thread-safe.
/// </summary>
internal sealed class SourceShard(ClusterTarget cluster, CliContext context) : IDisposable
{
    // A long export restarts the timeout by running at all, so its failures are counted too.
    private const int MaxInterruptions = 10;

    private static readonly TimeSpan RetryTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(200);

    // A node that exports sends something every second, so a frozen leader need not be waited for as long as a target.
    private static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(15);

    private RespClient? _leader;
    private long? _failedAt;
    private int _startCount; // The exports that have started since the last one that has ended.

    /// <summary>The log index up to which the target has all writes.</summary>
    public long Index { get; set; }

    /// <summary>The source code of the shard's function libraries.</summary>
    public List<ReadOnlyMemory<byte>> Functions { get; set; } = [];

    /// <inheritdoc cref="ClusterTarget.ClusterId"/>
    public string? ClusterId => cluster.ClusterId;

    private RespClient Leader => _leader ??= SourceException.Wrap(Connect);

    /// <summary>Runs an export, and passes it on. After a failover, it starts over with a later one.</summary>
    /// <param name="handle">Reads the whole reply. It must be safe to repeat.</param>
    /// <exception cref="SourceException">The shard has refused, or has had no leader for a minute.</exception>
    public void Export(string options, Action<ExportReply> handle) => Retry(() =>
    {
        var reply = new ExportReply(Leader, options);
        if (reply.Header.Slots != cluster.Slots)
        {
            throw new SourceException(
                "Slots have moved during the export. Run it again when kvstore shard has finished.",
                isTransient: false);
        }

        _failedAt = null;
        _startCount++;
        handle(reply);
        _startCount = 0;
    });

    /// <summary>Returns the key count of each database that has keys.</summary>
    public SortedDictionary<int, long> ReadDatabaseSizes()
    {
        SortedDictionary<int, long> sizes = [];
        Retry(() => sizes = SourceException.Wrap(() => KeyReader.ReadDatabaseSizes(Leader)));
        return sizes;
    }

    /// <summary>
    /// Returns those of some keys that belong to this shard and do not exist. Call it from the handler of an
    /// <see cref="Export"/>, which has made the connection refuse stale reads.
    /// </summary>
    public List<ReadOnlyMemory<byte>> FindAbsent(int database, ReadOnlyMemory<byte>[] names) => SourceException.Wrap(
        () => KeyReader.FindAbsent(Leader, database, Array.FindAll(names, name => cluster.Owns(name.Span))));

    public void Dispose() => _leader?.Dispose();

    private RespClient Connect()
    {
        var leader = cluster.ConnectToLeader();
        leader.ReadTimeout = ReadTimeout;
        return leader;
    }

    private void Retry(Action attempt)
    {
        while (true)
        {
            try
            {
                attempt();
                _failedAt = null;
                return;
            }
            catch (Exception e) when (e.Unwrap() is SourceException { IsTransient: true } failure)
            {
                _leader?.Dispose();
                _leader = null;
                if (_startCount >= MaxInterruptions)
                {
                    throw new SourceException($"The source keeps failing. {failure.Message}", isTransient: false, e);
                }

                if (_failedAt is null)
                {
                    _failedAt = Stopwatch.GetTimestamp();
                    context.Error.WriteLine($"Reconnecting to {cluster.Name ?? "the cluster"}. {failure.Message}");
                }
                else if (Stopwatch.GetElapsedTime(_failedAt.Value) > RetryTimeout)
                {
                    throw new SourceException(
                        $"The source has failed for a minute. {failure.Message}", isTransient: false, e);
                }

                Thread.Sleep(RetryInterval);
            }
        }
    }
}
