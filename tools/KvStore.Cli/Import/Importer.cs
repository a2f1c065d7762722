using KvStore.Cli.Infrastructure;
using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// Runs one import in up to three phases: copy all keys, forward the source's writes, and verify every key. The methods
/// block, and an import that fails can safely be run again.
/// </summary>
/// <param name="context">Receives progress messages on standard error.</param>
/// <param name="cancellationToken">Aborts the import between two batches.</param>
internal sealed class Importer(
    ImportTarget target, DatabaseMap databases, CliContext context, CancellationToken cancellationToken)
{
    private readonly List<ReportItem> _missing = [];
    private readonly List<ReportItem> _skipped = [];

    /// <summary>The source, if it is one master of a cluster. Other importers copy the others meanwhile.</summary>
    public ClusterMaster? SourceMaster { get; init; }

    /// <summary>Imports the keys and the function libraries of an RDB file.</summary>
    /// <exception cref="IOException">The file is unreadable, or the target is unavailable.</exception>
    /// <exception cref="RdbException">The file is corrupt, or its format is too new.</exception>
    public ImportReport ImportFile(string path)
    {
        target.CheckConnection();
        databases.CheckTarget();
        using var stream = File.OpenRead(path);
        var firstPass = new RdbFile(new RdbReader(stream));
        var sizes = new SortedDictionary<int, long>();
        var copied = Copy(Count(firstPass.ReadKeys(), sizes), () => firstPass.EstimatedKeyCount);
        CopyFunctionLibraries(firstPass.Functions);
        ReportOmittedDatabases(sizes);

        stream.Position = 0;
        var secondPass = new RdbFile(new RdbReader(stream));
        var verified = Verify(secondPass.ReadKeys(), static keys => keys, () => copied);
        return new ImportReport(copied, verified, _missing, _skipped, ExtraKeys: []);
    }

    /// <summary>Imports the keys and the function libraries of a running server.</summary>
    /// <param name="stopStreaming">Stops waiting for more writes and starts verification when canceled.</param>
    /// <exception cref="IOException">The source or the target is unavailable, or denies access.</exception>
    /// <exception cref="RdbException">The source's RDB format is too new.</exception>
    public ImportReport ImportServer(RedisEndpoint source, CancellationToken stopStreaming)
    {
        target.CheckConnection();
        databases.CheckTarget();

        // Everything except the keys is read first, so that a missing permission is reported before the long copy.
        using (var client = new RespClient(source))
        {
            CopyFunctionLibraries(KeyReader.ReadFunctionLibraries(client));
        }

        var sizes = ReadDatabaseSizes(source);
        foreach (var omitted in DescribeOmittedDatabases(sizes))
        {
            context.Error.WriteLine($"Not importing {omitted}.");
        }

        var keyCount = sizes.Where(size => IsCopied(size.Key)).Sum(size => size.Value);
        using var replication = TryStartReplication(source);
        var copied = Copy(replication?.Snapshot.ReadKeys() ?? Scan(source, sizes), () => keyCount);
        if (replication is not null)
        {
            var streamDatabase = replication.Snapshot.StreamDatabase;
            replication.StartForwarding(new WriteForwarder(target, databases, streamDatabase, cancellationToken)
            {
                SourceMaster = SourceMaster,
            });
            StreamWrites(replication, source, stopStreaming);
        }

        // The source may have started to use other databases meanwhile.
        var skippedCount = replication?.SkippedCount;
        sizes = ReadDatabaseSizes(source);
        ReportOmittedDatabases(sizes);
        var verified = Verify(Scan(source, sizes), keys => Reread(source, replication, keys), () => keyCount);
        if (replication?.SkippedCount != skippedCount)
        {
            var reason = "keys that came from a database that is not imported, or from another slot, while the "
                + "copy was verified; stop writing to the source and run the import again";
            _missing.Add(new ReportItem(Database: null, reason));
        }

        List<ReportItem> extraKeys = [.. target.Shards.SelectMany(shard => FindExtraKeys(source, shard))];
        return new ImportReport(copied, verified, _missing, _skipped, extraKeys);
    }

    private static SortedDictionary<int, long> ReadDatabaseSizes(RedisEndpoint source)
    {
        using var client = new RespClient(source);
        return KeyReader.ReadDatabaseSizes(client);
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

    private bool IsCopied(int database) => databases.ToTarget(database) is not null;

    private int ToTarget(int copiedDatabase) => databases.ToTarget(copiedDatabase)!.Value;

    private IEnumerable<RdbKey> Scan(RedisEndpoint source, SortedDictionary<int, long> sizes) =>
        KeyReader.ReadAll(source, sizes.Keys.Where(IsCopied));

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

    /// <summary>Writes keys to the target. Rejected keys are ignored here; <see cref="Verify"/> reports them.</summary>
    /// <returns>The number of keys sent.</returns>
    private long Copy(IEnumerable<RdbKey> keys, Func<long> getTotal)
    {
        using var progress = new ProgressReporter(context, count => $"{count:N0} keys copied", getTotal);
        var readable = keys.Where(key => IsCopied(key.Database) && key.Problem is null);
        KeyBatches.ForEach(
            readable, target, ToTarget, progress, (leader, batch) => KeyWriter.Write(leader, batch), cancellationToken);
        return progress.Count;
    }

    /// <returns>The number of keys compared.</returns>
    private long Verify(IEnumerable<RdbKey> keys, KeyVerifier.Reread reread, Func<long> getTotal)
    {
        using var progress = new ProgressReporter(context, count => $"{count:N0} keys verified", getTotal);
        var expected = SkipEmpty(keys.Where(key => IsCopied(key.Database)));
        var verifier = new KeyVerifier(reread);
        KeyBatches.ForEach(expected, target, ToTarget, progress, verifier.Verify, cancellationToken);
        _missing.AddRange(verifier.Missing);
        return progress.Count;
    }

    private IEnumerable<RdbKey> SkipEmpty(IEnumerable<RdbKey> keys)
    {
        foreach (var key in keys)
        {
            if (key.IsEmpty)
            {
                _skipped.Add(ReportItem.ForKey(key, key.Problem!));
            }
            else
            {
                yield return key;
            }
        }
    }

    private void CopyFunctionLibraries(IEnumerable<ReadOnlyMemory<byte>> libraries)
    {
        foreach (var shard in target.Shards)
        {
            using var connection = new TargetConnection(shard, cancellationToken);
            foreach (var library in libraries)
            {
                var reply = connection.Send(RespClient.Command("FUNCTION LOAD REPLACE", library))[0];
                if (reply.Kind == ReplyKind.Error)
                {
                    _missing.Add(new ReportItem(Database: null, $"a function library: {reply.ToText()}"));
                }
            }
        }
    }

    private IEnumerable<ReportItem> DescribeOmittedDatabases(SortedDictionary<int, long> sizes) =>
        sizes.Where(size => !IsCopied(size.Key)).Select(size => databases.DescribeOmitted(size.Key, size.Value));

    private void ReportOmittedDatabases(SortedDictionary<int, long> sizes) =>
        (databases.IsSourceChosen ? _skipped : _missing).AddRange(DescribeOmittedDatabases(sizes));

    /// <summary>Finds keys that only the target has, such as those deleted from the source between two runs.</summary>
    private List<ReportItem> FindExtraKeys(RedisEndpoint sourceEndpoint, IWriteTarget shard)
    {
        using var source = new RespClient(sourceEndpoint);
        using var leader = shard.ConnectToLeader();
        var sourceSizes = KeyReader.ReadDatabaseSizes(source);
        var extraKeys = new List<ReportItem>();
        foreach (var (database, keyCount) in KeyReader.ReadDatabaseSizes(leader))
        {
            // With slots on either side, the two counts are not of the same keys.
            var areCountsComparable = SourceMaster is null && !target.HasSlots;
            if (databases.ToSource(database) is not { } sourceDatabase
                || (areCountsComparable && keyCount <= sourceSizes.GetValueOrDefault(sourceDatabase)))
            {
                continue;
            }

            leader.Select(database);
            foreach (var page in KeyReader.ScanNames(leader))
            {
                var names = Array.FindAll(
                    page, name => !ExactlyOnceWriter.IsMarker(name) && SourceMaster?.Owns(name.Span) != false);

                // If the source has no keys in this database, it may not be able to select it.
                var absent = sourceSizes.ContainsKey(sourceDatabase) ? FindAbsent(sourceDatabase, names) : names;
                extraKeys.AddRange(absent.Select(name => ReportItem.ForKey(database, name, "not in the source")));
            }
        }

        return extraKeys;

        ReadOnlyMemory<byte>[] FindAbsent(int database, ReadOnlyMemory<byte>[] names)
        {
            source.Select(database);
            var replies = source.ExecuteAll(Array.ConvertAll(names, name => RespClient.Command("EXISTS", name)));
            return [.. names.Where((_, i) => replies[i].Number == 0)];
        }
    }
}
