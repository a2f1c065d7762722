using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Export;

/// <summary>
/// Runs one export to a server in three phases: copy all keys, follow the changes, and verify. The methods block.
/// </summary>
/// <remarks>
/// The log holds effects, so there are no commands to forward. Each round asks for the keys that have changed since the
/// last, with their committed values, and replaces them in the target. So a round can be repeated with any leader.
/// </remarks>
internal sealed class Exporter(
    ClusterTarget source, ImportTarget target, DatabaseMap databases, CliContext context, CancellationToken abort)
    : IDisposable
{
    private static readonly TimeSpan MinRoundInterval = TimeSpan.FromMilliseconds(100);
    private static readonly string AllKeys = $"FORMAT {RdbFormat.Latest.Name}";

    private readonly KeyCopier _copier = new(target, databases, context, abort);

    private readonly List<SourceShard> _shards =
        [.. source.Shards.Cast<ClusterTarget>().Select(shard => new SourceShard(shard, context))];

    private List<string> _libraryNames = []; // Those in the target that are the export's to delete.
    private List<string> _libraryErrors = [];

    /// <param name="replaces">Whether the target may have keys. Those that the source lacks are deleted.</param>
    /// <param name="stopFollowing">Starts the verification when canceled.</param>
    /// <exception cref="CliException">The target is unsuitable. Nothing has been written.</exception>
    /// <exception cref="IOException">The source or the target is unavailable, or denies access.</exception>
    public CopyReport Run(bool replaces, CancellationToken stopFollowing)
    {
        CheckTarget(replaces);
        _shards.ForEach(shard => shard.Export(AllKeys, reply => Copy(shard, reply)));
        _shards.ForEach(CatchUp);
        if (!stopFollowing.IsCancellationRequested)
        {
            var state = _copier.RejectedCount == 0
                ? "The target has caught up."
                : $"The target has rejected {_copier.RejectedCount:N0} writes, and has the others.";
            context.Error.WriteLine($"{state} Following changes; press Ctrl+C to verify and finish.");
            Follow(stopFollowing);
            _shards.ForEach(CatchUp);
        }

        _shards.ForEach(shard => shard.Export(AllKeys, reply => Verify(shard, reply)));
        if (!_shards.Exists(ReportLaterWrites))
        {
            // The deletions follow the source as it is now, so they need a check of their own.
            _shards.ForEach(DeleteLastExtraKeys);
            _ = _shards.Exists(ReportLaterWrites);
        }

        _copier.ReportOmittedDatabases(ReadDatabaseSizes());
        _copier.ReportMissing(_libraryErrors);
        return _copier.CreateReport(extraKeys: []);
    }

    public void Dispose()
    {
        _copier.Dispose();
        _shards.ForEach(shard => shard.Dispose());
    }

    private static IEnumerable<RdbKey> GetDeleted(ExportHeader header) =>
        header.DeletedKeys.Select(key => RdbKey.FromName(key.Database, key.Key)).OrderBy(key => key.Database);

    private SortedDictionary<int, long> ReadDatabaseSizes() => new(
        _shards.SelectMany(shard => shard.ReadDatabaseSizes())
            .AggregateBy(size => size.Key, seed: 0L, (total, size) => total + size.Value)
            .ToDictionary());

    private void CheckTarget(bool replaces)
    {
        target.CheckConnection();
        databases.CheckTarget();
        var sourceSizes = ReadDatabaseSizes();
        var omitted = _copier.DescribeOmittedDatabases(sourceSizes).ToList();
        if (omitted is not [] && !databases.IsSourceChosen)
        {
            throw new CliException(
                $"Nothing was copied, because the target cannot take {string.Join("; ", omitted)}. To leave the other "
                + "databases out, pass --database 0.");
        }

        var keyCount = 0L;
        foreach (var shard in target.Shards)
        {
            using var leader = shard.ConnectToLeader();
            var id = KeyReader.FindInfoField(leader, "replication", "master_replid");
            if (_shards.Exists(own => id?.StartsWith(own.ClusterId!, StringComparison.Ordinal) == true))
            {
                throw new CliException($"{target} is the cluster that is exported. Pass another server with --to.");
            }

            keyCount += KeyReader.ReadDatabaseSizes(leader)
                .Where(size => databases.ToSource(size.Key) is < DatabaseCatalog.DatabaseCount)
                .Sum(size => size.Value);
        }

        if (keyCount > 0 && !replaces)
        {
            throw new CliException(
                $"{target} is not empty (keys: {keyCount:N0}). Pass --replace to make it equal to the cluster, which "
                + "overwrites its keys, and deletes those that the cluster does not have.");
        }

        // Without --node, the source can be a cluster on this machine that the operator has not thought of.
        var sourceCount = sourceSizes.Where(size => _copier.IsCopied(size.Key)).Sum(size => size.Value);
        if (keyCount > 0 && sourceCount == 0)
        {
            throw new CliException(
                $"The cluster {source.ClusterId} has no keys to copy, so --replace would only empty {target}. Pass the "
                + "right cluster with --node, or flush the target yourself.");
        }

        context.Error.WriteLine($"Copying {sourceCount:N0} keys to {target}, which has {keyCount:N0}.");
        _libraryNames = replaces && databases.OnlySource is null ? _copier.ListFunctionLibraries() : [];
    }

    // An earlier run or attempt may have left keys that have been deleted since.
    private void Copy(SourceShard shard, ExportReply reply)
    {
        _copier.Copy(reply.ReadKeys(), () => reply.Header.EstimatedKeyCount);
        DeleteExtraKeys(shard, static (_, _) => true);
        shard.Index = reply.Header.Index;
        CopyFunctions(shard, reply);
    }

    // Resting for as long as a round took leaves the source at least half of its time, also if a large key is hot.
    private void Follow(CancellationToken stopFollowing)
    {
        var rest = MinRoundInterval;
        while (!stopFollowing.WaitHandle.WaitOne(rest))
        {
            var startedAt = Stopwatch.GetTimestamp();
            _shards.ForEach(CatchUp);
            rest = TimeSpan.FromTicks(Math.Max(MinRoundInterval.Ticks, Stopwatch.GetElapsedTime(startedAt).Ticks));
        }
    }

    // Afterwards the target has every write that was committed before the call.
    private void CatchUp(SourceShard shard)
    {
        long? goal = null;
        do
        {
            shard.Export($"AFTER {shard.Index}", reply =>
            {
                var header = reply.Header;
                goal ??= header.Index;
                _copier.Write(reply.ReadKeys());
                _copier.Delete(GetDeleted(header));
                if (header.UnlistedDatabases is not [])
                {
                    DeleteExtraKeys(shard, (database, _) => header.UnlistedDatabases.Contains(database));
                }

                shard.Index = header.ResumeIndex;
                CopyFunctions(shard, reply);
            });
        }
        while (shard.Index < goal);
    }

    // A database that the cluster cannot have is not the export's to empty.
    private List<ReportItem> DeleteExtraKeys(SourceShard shard, Func<int, long, bool> isSearched) => _copier.Delete(
        _copier.FindExtraKeys(
            (database, count) => database < DatabaseCatalog.DatabaseCount && isSearched(database, count),
            shard.FindAbsent));

    private void CopyFunctions(SourceShard shard, ExportReply reply)
    {
        if (!reply.Header.HasFunctions)
        {
            return;
        }

        shard.Functions = reply.Functions;
        var sources = _shards.SelectMany(each => each.Functions).ToList();
        var loaded = _copier.LoadFunctionLibraries(sources);
        if (_libraryNames.Except(loaded.Names).ToList() is [_, ..] deleted)
        {
            // A new library may have been refused because a deleted one had a function of the same name.
            var refusals = _copier.DeleteFunctionLibraries(deleted);
            loaded = _copier.LoadFunctionLibraries(sources);
            loaded.Errors.AddRange(refusals);
            loaded.Names.AddRange(refusals.Count > 0 ? deleted : []); // The verification tries again.
        }

        context.WriteWarnings([.. loaded.Errors.Except(_libraryErrors).Select(e => $"The target has rejected {e}")]);
        _libraryNames = loaded.Names;
        _libraryErrors = loaded.Errors;
    }

    private void Verify(SourceShard shard, ExportReply reply)
    {
        var unverified = new List<ReportItem>();
        _copier.Verify(
            reply.ReadKeys().Select(NoteIdempotency), static keys => keys, () => reply.Header.EstimatedKeyCount);
        _copier.ReportSkipped(unverified);
        _copier.ReportIndexes(reply.Header.SearchIndexes);
        CopyFunctions(shard, reply);

        RdbKey NoteIdempotency(RdbKey key)
        {
            if (key.Value?.Stream?.Idempotency is not null && _copier.IsCopied(key.Database))
            {
                unverified.Add(ReportItem.ForKey(
                    key, "its IDs and settings of XADD IDMP, which are not compared, and need Redis 8.6"));
            }

            return key;
        }
    }

    // The target has all of the source's keys now, so equal counts show that it has no others.
    private void DeleteLastExtraKeys(SourceShard shard)
    {
        var sizes = ReadDatabaseSizes();
        var areCountsComparable = _shards.Count == 1 && !target.HasSlots;
        shard.Export($"AFTER {shard.Index}", reply =>
        {
            reply.ReadToEnd();
            _copier.ReportMissing(DeleteExtraKeys(
                shard, (database, count) => !areCountsComparable || count != sizes.GetValueOrDefault(database)));
        });
    }

    // Returns whether there are any. The expiry of a hash's field is logged as a write, so a change counts only if the
    // target lacks it.
    private bool ReportLaterWrites(SourceShard shard)
    {
        long? goal = null;
        string? example = null;
        do
        {
            shard.Export($"AFTER {shard.Index}", reply =>
            {
                var header = reply.Header;
                goal ??= header.Index;
                if (_copier.FindDifferent(reply.ReadKeys().Concat(GetDeleted(header))) is { } key)
                {
                    example = $"to {PrintableText.QuoteKey(key.Name.Span)}";
                }
                else if (header.HasFunctions || header.UnlistedDatabases.Any(_copier.IsCopied))
                {
                    example = "a flush, a swap or a change of functions";
                }

                shard.Index = header.ResumeIndex;
            });
        }
        while (example is null && shard.Index < goal);

        if (example is not null)
        {
            _copier.ReportMissing(
                $"the writes that the cluster received during the verification, such as {example}; stop all writers, "
                + "and run the export again with --replace");
        }

        return example is not null;
    }
}
