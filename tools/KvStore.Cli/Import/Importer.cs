using KvStore.Cli.Infrastructure;
using KvStore.Rdb;

namespace KvStore.Cli.Import;

/// <summary>
/// Runs one import in up to three phases: copy all keys, forward the source's writes, and verify every key. The methods
/// block, and an import that fails can safely be run again.
/// </summary>
/// <param name="context">Receives progress messages on standard error.</param>
/// <param name="cancellationToken">Aborts the import between two batches.</param>
internal sealed class Importer(
    ImportTarget target, DatabaseMap databases, CliContext context, CancellationToken cancellationToken)
    : IDisposable
{
    // What `redis-cli --rdb -` leaves after the file: the marker that ends a diskless transfer.
    private const int EndMarkerBytes = 40;

    private readonly KeyCopier _copier = new(target, databases, context, cancellationToken);

    /// <summary>The source, if it is one master of a cluster. Other importers copy the others meanwhile.</summary>
    public ClusterMaster? SourceMaster { get; init; }

    /// <summary>Imports the keys and the function libraries of an RDB file.</summary>
    /// <exception cref="IOException">The file is unreadable, or the target is unavailable.</exception>
    /// <exception cref="RdbException">The file is corrupt, or its format is too new.</exception>
    public CopyReport ImportFile(string path)
    {
        target.CheckConnection();
        databases.CheckTarget();
        using var stream = InputFile.Open(path, context);
        var input = new RdbReader(stream);
        var firstPass = new RdbFile(input);
        var sizes = new SortedDictionary<int, long>();
        _copier.Copy(Count(firstPass.ReadKeys(), sizes), () => firstPass.EstimatedKeyCount);
        _copier.ReportMissing(_copier.LoadFunctionLibraries(firstPass.Functions).Errors);
        _copier.ReportOmittedDatabases(sizes);
        ReportSkipped(firstPass.Omitted);
        if (stream.Length - input.Position is > EndMarkerBytes and var restBytes)
        {
            _copier.ReportMissing($"the {restBytes} bytes after the end of the RDB file; import one file at a time");
        }

        stream.Position = 0;
        var keyCount = CountCopied(sizes);
        _copier.Verify(new RdbFile(new RdbReader(stream)).ReadKeys(), static keys => keys, () => keyCount);
        return _copier.CreateReport(extraKeys: []);
    }

    /// <summary>Imports the keys and the function libraries of a running server.</summary>
    /// <param name="stopStreaming">Stops waiting for more writes and starts verification when canceled.</param>
    /// <exception cref="IOException">The source or the target is unavailable, or denies access.</exception>
    /// <exception cref="RdbException">The source's RDB format is too new.</exception>
    public CopyReport ImportServer(RedisEndpoint source, CancellationToken stopStreaming)
    {
        target.CheckConnection();
        databases.CheckTarget();

        // Everything except the keys is read first, so that a missing permission is reported before the long copy.
        context.WriteWarnings([.. CopyFunctions(source).Select(error => $"The target has rejected {error}")]);
        var sizes = ReadDatabaseSizes(source);
        foreach (var omitted in _copier.DescribeOmittedDatabases(sizes))
        {
            context.Error.WriteLine($"Not importing {omitted}.");
        }

        if (target.HasSlots && ReadIndexes(source) is [_, ..])
        {
            context.WriteWarnings("The source has search indexes, which a KvStore with shards cannot have.");
        }

        ReportSkipped(ServerConfiguration.DescribeUncopied(source, target, cancellationToken));
        var keyCount = CountCopied(sizes);
        using var replication = TryStartReplication(source);
        _copier.Copy(replication?.Snapshot.ReadKeys() ?? Scan(source, sizes), () => keyCount);
        if (replication is not null)
        {
            ReportSkipped(replication.Snapshot.Omitted);
            var streamDatabase = replication.Snapshot.StreamDatabase;
            replication.StartForwarding(new WriteForwarder(target, databases, streamDatabase, cancellationToken)
            {
                SourceMaster = SourceMaster,
            });
            StreamWrites(replication, source, stopStreaming);
        }

        // The source may have started to use other databases meanwhile.
        var stream = replication is { Forwarding.IsCompleted: false } ? replication : null;
        var writeMark = ReadWriteMark(source, stream);
        sizes = ReadDatabaseSizes(source);
        _copier.ReportOmittedDatabases(sizes);
        _copier.ReportMissing(CopyFunctions(source));
        ReportIndexes(source);
        _copier.Verify(Scan(source, sizes), keys => Reread(source, replication, keys), () => keyCount);
        var extraKeys = FindExtraKeys(source);

        // A scan has no point in time. It proves the copy only if nothing was written while it ran.
        if (writeMark is null)
        {
            ReportSkipped(["the check for writes, which INFO does not count"]);
        }
        else if (ReadWriteMark(source, stream) != writeMark)
        {
            var advice = stream is not null
                ? "stop all writers to the source, and run the import again"
                : "stop all writers to any of its databases, and run the import again (a save of Redis or a failover "
                    + "also counts; for KvStore, use kvstore export)";
            _copier.ReportMissing($"any write that the source received during the verification; {advice}");
        }

        return _copier.CreateReport(extraKeys);
    }

    public void Dispose() => _copier.Dispose();

    // Returns a text that changes when a client writes to the source; null if that cannot be told.
    private static string? ReadWriteMark(RedisEndpoint source, ReplicationClient? stream)
    {
        using var client = new RespClient(source);
        stream?.WaitForCatchUp(client);
        return stream is null ? KeyReader.ReadChangeMark(client) : $"{stream.WriteCount}";
    }

    private static SortedDictionary<int, long> ReadDatabaseSizes(RedisEndpoint source)
    {
        using var client = new RespClient(source);
        return KeyReader.ReadDatabaseSizes(client);
    }

    private static List<IndexDefinition>? ReadIndexes(RedisEndpoint source)
    {
        using var client = new RespClient(source);
        return SearchIndexes.Read(client);
    }

    // Passes the keys through, and counts those of each database.
    private static IEnumerable<RdbKey> Count(IEnumerable<RdbKey> keys, SortedDictionary<int, long> sizes)
    {
        foreach (var key in keys)
        {
            sizes[key.Database] = sizes.GetValueOrDefault(key.Database) + 1;
            yield return key;
        }
    }

    // Each step opens its own connection to the source, because managed services close idle connections.
    private static RdbKey?[] Reread(RedisEndpoint source, ReplicationClient? replication, IReadOnlyList<RdbKey> keys)
    {
        using var client = new RespClient(source);
        replication?.WaitForCatchUp(client);
        client.Select(keys[0].Database);
        return KeyReader.Read(client, [.. keys.Select(key => key.Name)]);
    }

    private void ReportSkipped(IEnumerable<string> reasons) =>
        _copier.ReportSkipped(reasons.Select(reason => new ReportItem(Database: null, reason)));

    private void ReportIndexes(RedisEndpoint source)
    {
        if (ReadIndexes(source) is { } indexes)
        {
            _copier.ReportIndexes(indexes);
        }
        else
        {
            ReportSkipped(["any search indexes; to list them, run FT._LIST as a user who may"]);
        }
    }

    // Returns the target's errors.
    private List<string> CopyFunctions(RedisEndpoint source)
    {
        using var client = new RespClient(source);
        return _copier.LoadFunctionLibraries(KeyReader.ReadFunctionLibraries(client)).Errors;
    }

    private long CountCopied(SortedDictionary<int, long> sizes) =>
        sizes.Where(size => _copier.IsCopied(size.Key)).Sum(size => size.Value);

    private IEnumerable<RdbKey> Scan(RedisEndpoint source, SortedDictionary<int, long> sizes) =>
        KeyReader.ReadAll(source, sizes.Keys.Where(_copier.IsCopied));

    private ReplicationClient? TryStartReplication(RedisEndpoint source)
    {
        try
        {
            return new ReplicationClient(source);
        }
        catch (ReplicationRefusedException e)
        {
            context.Error.WriteLine($"{e.Message} Copying keys with SCAN and DUMP; later writes are not streamed.");
            return null;
        }
    }

    /// <summary>
    /// Waits while the source's writes are forwarded, until asked to stop. Forwarding continues in the background
    /// during verification.
    /// </summary>
    /// <exception cref="IOException">Forwarding has failed first.</exception>
    private void StreamWrites(ReplicationClient replication, RedisEndpoint source, CancellationToken stopStreaming)
    {
        using (var client = new RespClient(source))
        {
            replication.WaitForCatchUp(client);
        }

        if (!stopStreaming.IsCancellationRequested)
        {
            context.Error.WriteLine("The target has caught up. Streaming writes; press Ctrl+C to verify and finish.");
            Task[] endings = [replication.Forwarding, Task.Delay(Timeout.Infinite, stopStreaming)];
            if (Task.WaitAny(endings, cancellationToken) == 0)
            {
                // The source is still in use, so no verification could show that the target has all of its writes.
                var cause = replication.Forwarding.Exception!.InnerException!;
                throw new IOException($"Streaming has stopped before Ctrl+C. {cause.Message}", cause);
            }
        }

        if (!replication.Forwarding.IsCompleted)
        {
            // Verification must not start while a swap or a flush of a database is still on its way.
            using var client = new RespClient(source);
            replication.WaitForCatchUp(client);
        }

        if (replication.Forwarding.Exception is { } failure)
        {
            context.Error.WriteLine($"Streaming has stopped. {failure.InnerException!.Message}");
        }
    }

    /// <summary>Finds keys that only the target has, such as those deleted from the source between two runs.</summary>
    private List<RdbKey> FindExtraKeys(RedisEndpoint endpoint)
    {
        using var source = new RespClient(endpoint);
        var sizes = KeyReader.ReadDatabaseSizes(source);

        // With slots on either side, the two counts are not of the same keys.
        var areCountsComparable = SourceMaster is null && !target.HasSlots;
        return [.. _copier.FindExtraKeys(IsSearched, FindAbsent)];

        bool IsSearched(int database, long count) => !areCountsComparable || count > sizes.GetValueOrDefault(database);

        // If the source has no keys in a database, it may not be able to select it.
        IEnumerable<ReadOnlyMemory<byte>> FindAbsent(int database, ReadOnlyMemory<byte>[] page)
        {
            var names = Array.FindAll(page, name => SourceMaster?.Owns(name.Span) != false);
            return sizes.ContainsKey(database) ? KeyReader.FindAbsent(source, database, names) : names;
        }
    }
}
