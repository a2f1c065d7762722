using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Rdb;
using KvStore.Resp;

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

    private List<string> _libraryNames = []; // Those that this export has loaded.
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
            context.Error.WriteLine("The target has caught up. Following changes; press Ctrl+C to verify and finish.");
            Follow(stopFollowing);
            _shards.ForEach(CatchUp);
        }

        var sizes = ReadDatabaseSizes();
        _copier.ReportOmittedDatabases(sizes);
        _shards.ForEach(shard => shard.Export(
            AllKeys, reply => _copier.Verify(reply.ReadKeys(), static keys => keys, () => reply.Header.KeyCount)));
        var extraKeys = new List<RdbKey>();
        _shards.ForEach(shard => shard.Export($"AFTER {shard.Index}", reply =>
        {
            var laterWrites = DescribeLaterWrites(reply);
            extraKeys.AddRange(FindExtraKeys(shard, sizes));
            _copier.ReportMissing(laterWrites is null ? [] : [laterWrites]);
        }));
        _copier.ReportMissing(_libraryErrors);
        return _copier.CreateReport(extraKeys) with { IsMirror = true };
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
        var omitted = _copier.DescribeOmittedDatabases(ReadDatabaseSizes()).ToList();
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

            var sizes = KeyReader.ReadDatabaseSizes(leader).Where(size => databases.ToSource(size.Key) is not null);
            keyCount += sizes.Sum(size => size.Value);
        }

        if (keyCount > 0 && !replaces)
        {
            throw new CliException(
                $"{target} is not empty (keys: {keyCount:N0}). Pass --replace to make it equal to the cluster, which "
                + "overwrites its keys, and deletes those that the cluster does not have.");
        }
    }

    // An earlier run or attempt may have left keys that have been deleted since.
    private void Copy(SourceShard shard, ExportReply reply)
    {
        _copier.Copy(reply.ReadKeys(), () => reply.Header.KeyCount);
        _copier.Delete(_copier.FindExtraKeys(static (_, _) => true, shard.FindAbsent));
        CompleteRound(shard, reply);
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
                    _copier.Delete(_copier.FindExtraKeys(
                        (database, _) => header.UnlistedDatabases.Contains(database), shard.FindAbsent));
                }

                CompleteRound(shard, reply);
            });
        }
        while (shard.Index < goal);
    }

    private void CompleteRound(SourceShard shard, ExportReply reply)
    {
        shard.Index = reply.Header.ResumeIndex;
        if (reply.Header.HasFunctions)
        {
            shard.Functions = reply.Functions;
            var loaded = _copier.LoadFunctionLibraries(_shards.SelectMany(each => each.Functions));
            _copier.DeleteFunctionLibraries(_libraryNames.Except(loaded.Names));
            _libraryNames = loaded.Names;
            _libraryErrors = loaded.Errors;
        }
    }

    // If the target has all of the source's keys, equal counts show that it has no others.
    private List<RdbKey> FindExtraKeys(SourceShard shard, SortedDictionary<int, long> sizes)
    {
        var areCountsComparable = _shards.Count == 1 && !target.HasSlots;
        return [.. _copier.FindExtraKeys(IsSearched, shard.FindAbsent)];

        bool IsSearched(int database, long count) => !areCountsComparable || count != sizes.GetValueOrDefault(database);
    }

    // The expiry of a hash's field is logged as a write, so a change counts only if the target lacks it.
    private string? DescribeLaterWrites(ExportReply reply)
    {
        var header = reply.Header;
        var different = _copier.FindDifferent(reply.ReadKeys().Concat(GetDeleted(header)));
        var hasUnknownChanges = header.HasFunctions
            || header.ResumeIndex < header.Index
            || header.UnlistedDatabases.Any(_copier.IsCopied);
        var example = different is null ? "" : $", such as to {PrintableText.QuoteKey(different.Name.Span)}";
        return different is null && !hasUnknownChanges
            ? null
            : $"the writes that the cluster received during the verification{example}; stop all writers, and run the "
                + "export again with --replace";
    }
}
