using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup restore</c>: creates a data directory with the data of a point in time.</summary>
internal sealed class BackupRestoreCommand : BackupCommand
{
    private readonly Option<string> _dataDirectory = RestoreDirectory.CreateOption();
    private readonly TimeOption _time = new("--time", "Restore the writes up to and including this time.");

    private readonly Option<long?> _index =
        NumberOption.CreatePositive("--index", "Restore the writes up to and including this log index.");

    public BackupRestoreCommand(CliContext context)
        : base("restore", "Create a data directory for a new cluster from a point in time.", context)
    {
        Epilog = """
            Without --time or --index, the command restores the latest archived write. To
            find the point before a mistake, run 'kvstore backup log'.

            The command changes neither the backups nor a running cluster. Afterwards, stop
            all nodes, and start the first node in NODES on the new directory and every
            other node on an empty one. They form a new cluster. To bring keys back without
            stopping the cluster, run 'kvstore backup restore-keys' instead.

            With the BACKUP_URL of a cluster that has shards, it creates one directory for
            each shard below --data.

            Examples:
              kvstore backup restore --time 2026-03-01T09:30:00Z --data data/leader
              kvstore backup restore --index 48210 --data data/leader
              kvstore backup restore --url s3://bucket/shop --data data/leader
            """;
        ExitCodes[ExitCode.Success] = "The data directory was created.";
        ExitCodes[ExitCode.Failure] = "Nothing was restored.";
        AddOptions(_dataDirectory, _time, _index);
        RejectTogether(_time, _index);
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var directory = Parsed.GetRequiredValue(_dataDirectory);
        var point = new RestorePoint(Parsed.GetValue(_time), Parsed.GetValue(_index), ClusterId);
        var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
        if (ClusterId is null && await HasShardsAtAsync(catalog, point, cancellationToken))
        {
            var shards = await RestoreShardsAsync(catalog, point, directory, cancellationToken);
            WriteResult(
                new { Shards = shards.Select(shard => shard.Json) },
                [.. shards.Select(shard => shard.Text), RestoreDirectory.NextStep.Replace("this", "its shard's")]);
            return ExitCode.Success;
        }

        WarnOfShards(catalog);

        // On Kubernetes, each shard restores itself to the same time.
        point = Context.IsOnShard && ClusterId is null ? FindShardPoint(target.Location, catalog, point) : point;
        var restored = await RestoreAsync(target, catalog, point, directory, ThrowIfOtherShards, cancellationToken);
        if (restored.Slots is { } slots)
        {
            Context.WriteWarnings($"This is only {slots.Self}. To restore all shards, leave its name out of --url.");
        }

        WriteResult(restored.Json, restored.Text, RestoreDirectory.NextStep);
        return ExitCode.Success;
    }

    private static List<string> FindRemoved(List<Restored> shards) =>
    [
        .. shards.SelectMany(shard => shard.Slots?.Members ?? [])
            .GroupBy(member => member.Name)
            .Where(records => records.MaxBy(member => (member.Version, member.IsRemoved))!.IsRemoved)
            .Select(records => records.Key),
    ];

    private static void ThrowIfIncomplete(List<Restored> shards, List<string> removed)
    {
        // A shard that was just being added has no map yet.
        var maps = shards.Select(shard => shard.Slots).OfType<SlotMap>().ToList();
        var missing = maps.SelectMany(map => map.Ranges).Select(range => range.Shard)
            .Except(maps.Select(map => map.Self).Concat(removed))
            .ToList();
        if (missing is not [] || maps.DistinctBy(map => map.Id).Count() != 1)
        {
            throw new CliException(
                (missing is [_, ..]
                    ? $"The backups lack {string.Join(", ", missing)} of this cluster at that point. "
                    : "At that point, the folders are not all shards of one cluster. ")
                + "Choose another time, or restore each shard with its name at the end of --url.");
        }
    }

    // A cluster that has become the first shard has its earlier backups beside the folders of the shards.
    private async Task<bool> HasShardsAtAsync(
        BackupCatalog root, RestorePoint point, CancellationToken cancellationToken)
    {
        if (root.Shards is not [var first, ..] || GetEndMs(root) is not { } endMs)
        {
            return root.Shards is not [];
        }

        using var target = Context.CreateBackupTarget($"{root.Location}/{first}");
        return (point.IsLatest || point.Time?.ToUnixTimeMilliseconds() > endMs)
            && GetEndMs(await BackupCatalog.LoadAsync(target, cancellationToken)) > endMs;

        static long? GetEndMs(BackupCatalog catalog) =>
            catalog.Histories.SelectMany(history => history.Ranges).Max(range => (long?)range.LastTimeMs);
    }

    private async Task<List<Restored>> RestoreShardsAsync(
        BackupCatalog root, RestorePoint point, string directory, CancellationToken cancellationToken)
    {
        if (point.Index is not null)
        {
            throw new CliException(
                "Each shard has a log of its own. Use --time, or add the name of one shard to the end of --url.");
        }

        return await RestoreDirectory.FillAsync(directory, async () =>
        {
            var shards = new List<Restored>();
            foreach (var shard in root.Shards)
            {
                using var target = Context.CreateBackupTarget($"{root.Location}/{shard}");
                var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
                var timeMs = point.Time?.ToUnixTimeMilliseconds() ?? long.MaxValue;
                var isLastChance = shards is [] && shard == root.Shards[^1]; // Its error names the available times.
                if (!isLastChance
                    && catalog.Histories.SelectMany(history => history.Ranges).All(range => range.FirstTimeMs > timeMs))
                {
                    Context.WriteWarnings($"{shard} is left out, because it has no backup of {point}.");
                    continue;
                }

                var path = Path.Combine(directory, shard);
                var shardPoint = FindShardPoint(shard, catalog, point);
                shards.Add(await RestoreAsync(target, catalog, shardPoint, path, check: null, cancellationToken));
            }

            var removed = FindRemoved(shards);
            var emptied = shards.FindAll(shard =>
                shard.Slots is { } map && removed.Contains(map.Self) && !map.HasSlots(map.Self));
            foreach (var shard in emptied)
            {
                Directory.Delete(Path.Combine(directory, shard.Slots!.Self), recursive: true);
                shards.Remove(shard);
            }

            ThrowIfIncomplete(shards, removed);
            ThrowIfOtherShards(shards[0].Slots);
            return shards;
        });
    }

    // With too few shards, the cluster would start, and refuse a part of the keys.
    private void ThrowIfOtherShards(SlotMap? map)
    {
        var names = map?.Shards.ToHashSet();
        if (Context.IsOnShard && names?.IsSubsetOf(Context.ShardNames) == false)
        {
            throw new CliException(
                $"The backups are of the shards {string.Join(", ", names)}, but SHARDS has others. Start a cluster "
                + "with the same shards, or run the command without SHARDS.");
        }
    }

    // A shard that was idle has archived nothing since its last write.
    private RestorePoint FindShardPoint(string shard, BackupCatalog catalog, RestorePoint point)
    {
        var timeMs = point.Time?.ToUnixTimeMilliseconds();
        var history = catalog.Histories.LastOrDefault(
            history => history.Ranges is [var first, ..] && first.FirstTimeMs <= timeMs);
        if (history is null || timeMs <= history.Ranges[^1].LastTimeMs)
        {
            return point;
        }

        Context.WriteWarnings($"The backups of {shard} end before {point}. Restoring their last write.");
        return new RestorePoint(ClusterId: history.ClusterId);
    }

    private async Task<Restored> RestoreAsync(
        IBackupTarget target,
        BackupCatalog catalog,
        RestorePoint point,
        string directory,
        Action<SlotMap?>? check,
        CancellationToken cancellationToken)
    {
        if (point is { IsLatest: true, ClusterId: null })
        {
            // After the loss of all disks, the most recent cluster may be an empty one that started by itself.
            WarnOfOtherClusters(catalog.GetHistories(clusterId: null));
        }

        var (result, keyCount, slots) = await RestoreDirectory.CreateAsync(directory, async store =>
        {
            using var progress = new BackupProgressReporter(Context, "restored");
            var restored = await new BackupRestorer(target, point, store, progress).RunAsync(cancellationToken);
            check?.Invoke(store.State.LogTail.Catalog.Slots);

            // The count tells the operator at once whether the point lies before or after a flush.
            return (restored, store.State.CountKeys(), store.State.LogTail.Catalog.Slots);
        });

        Context.WriteWarnings(result.Warnings);
        var time = BackupRange.Format(result.Time);
        var json = new
        {
            DataDirectory = directory,
            result.ClusterId,
            result.Index,
            Time = time,
            result.SnapshotIndex,
            KeyCount = keyCount,
            result.Warnings,
        };
        var keys = FormatKeys(keyCount);
        var text = $"Restored {keys} of cluster {result.ClusterId} at index {result.Index} ({time}) to {directory}.";
        return new Restored(json, text, slots);
    }

    private sealed record Restored(object Json, string Text, SlotMap? Slots);
}
