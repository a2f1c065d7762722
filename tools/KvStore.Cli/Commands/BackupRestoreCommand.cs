using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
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
            each shard below --data. --cluster then takes IDs separated by commas.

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

    private string[] ClusterIds => ClusterId?.Split(',', StringSplitOptions.TrimEntries) ?? [];

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var directory = Parsed.GetRequiredValue(_dataDirectory);
        var point = new RestorePoint(Parsed.GetValue(_time), Parsed.GetValue(_index), ClusterId);
        var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
        var isUnshardedChosen = catalog.Histories.Any(history => history.ClusterId == ClusterId);
        if (!isUnshardedChosen && await HasShardsAtAsync(catalog, point, cancellationToken))
        {
            var shards = await RestoreShardsAsync(catalog, point, directory, cancellationToken);
            var nextStep = RestoreDirectory.NextStep.Replace("this", "its shard's");
            WriteResult(
                new { Shards = shards.Select(shard => shard.Json) },
                [.. shards.Select(shard => shard.Text), nextStep, RestoreDirectory.DescribeFencing("all shards")]);
            return ExitCode.Success;
        }

        WarnOfShards(catalog);

        // On Kubernetes, each shard restores itself with the same options.
        if (Context.IsOnShard
            && point.Index is null
            && FindBackups(target.Location) is { } backups
            && (ClusterId is null || backups.IsChosen))
        {
            point = GetPoint(backups, point);
        }

        if (point is { IsLatest: true, ClusterId: null })
        {
            // After the loss of all disks, the most recent cluster may be an empty one that started by itself.
            WarnOfOtherClusters(catalog.GetHistories(clusterId: null));
        }

        var restored = await RestoreAsync(target, point, directory, CheckShard, cancellationToken);
        if (restored.Slots is { } slots)
        {
            Context.WriteWarnings(
                $"{RestoreDirectory.DescribeSingleShard(slots.Self)} To restore all, leave its name out of --url.");
        }

        WriteResult(restored.Json, restored.Text, RestoreDirectory.NextStep);
        return ExitCode.Success;

        ShardBackups? FindBackups(string name) => ShardBackups.Find(name, catalog, point.Time, ClusterIds);

        void CheckShard(SlotMap? map)
        {
            ThrowIfOtherShards(map);
            if (map is not null && point is { IsLatest: true, ClusterId: null })
            {
                FindBackups(map.Self)?.ThrowIfAmbiguous();
            }
        }
    }

    // Returns one of the maps, with the members that all of them have together; null if there is none.
    private static SlotMap? MergeMembers(List<Restored> shards)
    {
        var maps = shards.Select(shard => shard.Slots).OfType<SlotMap>().ToList();
        return maps.FirstOrDefault()?.WithMembers(maps.SelectMany(map => map.Members));
    }

    private static void ThrowIfIncomplete(List<Restored> shards, SlotMap cluster)
    {
        var maps = shards.Select(shard => shard.Slots).OfType<SlotMap>().ToList();
        var missing = cluster.MemberNames.Except(maps.Select(map => map.Self)).ToList();
        var unclaimed = new SlotClaims(maps.Select(map => map.AsStoredBy("restored"))).Unclaimed;
        if (missing is not [] && unclaimed.Count > 0)
        {
            throw new CliException(
                $"The backups lack {string.Join(", ", missing)} of this cluster at that point. Choose another time. "
                + "Or restore each other shard with its name at the end of --url, and run kvstore shard recover.");
        }

        if (maps.Find(map => map.Id != cluster.Id || !map.HasGenerationOf(cluster)) is { } other)
        {
            throw new CliException(
                $"At that point, the backups of {cluster.Self} and {other.Self} come from different clusters or "
                + "restores. Choose another time, or pass the IDs that belong together with --cluster. kvstore backup "
                + "list shows them.");
        }

        if (unclaimed.Count > 0)
        {
            throw new CliException(
                $"At that point, no shard has the keys of the slots {unclaimed}, which moved between shards whose "
                + "clocks or backups differ. Choose an earlier or a later time, before or after that move on both.");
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

        // The incarnation that began last knows the members of its time. The other folders are of shards that had been
        // removed, or that an earlier restore has left behind.
        var unused = await FindBackupsAsync(root, point, cancellationToken);
        return await RestoreDirectory.FillAsync(directory, async () =>
        {
            var shards = new List<Restored>();
            while (unused.Find(next => MergeMembers(shards)?.MemberNames.Contains(next.Name) != false) is { } backups)
            {
                unused.Remove(backups);
                using var target = Context.CreateBackupTarget($"{root.Location}/{backups.Name}");
                var path = Path.Combine(directory, backups.Name);
                shards.Add(await RestoreAsync(target, GetPoint(backups, point), path, check: null, cancellationToken));
            }

            var cluster = MergeMembers(shards)
                ?? throw new CliException($"At {point}, the shards had no slots yet. Choose a later time.");
            foreach (var shard in shards.FindAll(shard => !cluster.MemberNames.Contains(shard.Slots?.Self)))
            {
                Directory.Delete(shard.Directory, recursive: true);
                shards.Remove(shard);
            }

            ThrowIfIncomplete(shards, cluster);
            ThrowIfOtherShards(cluster);
            Context.WriteWarnings(
                from name in root.Shards.Union(cluster.MemberNames).Except(shards.Select(shard => shard.Slots!.Self))
                select cluster.MemberNames.Contains(name)
                    ? $"{name} has no backup of {point}, but the others have all slots. Start it empty."
                    : $"{name} is left out, because it was no member at {point}. Stop it, and delete it from SHARDS.");
            return shards.OrderBy(shard => shard.Directory, StringComparer.Ordinal).ToList();
        });
    }

    // Returns those that the operator has chosen first, and then those that began last.
    private async Task<List<ShardBackups>> FindBackupsAsync(
        BackupCatalog root, RestorePoint point, CancellationToken cancellationToken)
    {
        var found = new List<ShardBackups>();
        foreach (var shard in root.Shards)
        {
            using var target = Context.CreateBackupTarget($"{root.Location}/{shard}");
            var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
            if (ShardBackups.Find(shard, catalog, point.Time, ClusterIds) is { } backups)
            {
                found.Add(backups);
            }
            else if (found is [] && shard == root.Shards[^1])
            {
                catalog.Locate(point with { ClusterId = null }); // Its error names the available times.
            }
        }

        return ClusterIds.Except(found.Select(backups => backups.History.ClusterId)).FirstOrDefault() is { } unknown
            ? throw new CliException(
                $"Cluster {unknown} has no backups of {point}. Pass at most one ID for each shard, from kvstore backup "
                + "list with the shard's name at the end of --url.")
            : [.. found.OrderByDescending(backups => (backups.IsChosen, backups.History.Ranges[0].FirstTimeMs))];
    }

    // With too few shards, the cluster would start, and refuse a part of the keys.
    private void ThrowIfOtherShards(SlotMap? map)
    {
        var names = map?.MemberNames.ToHashSet();
        if (Context.IsOnShard && names?.IsSubsetOf(Context.ShardNames) == false)
        {
            throw new CliException(
                $"The backups are of the shards {string.Join(", ", names)}, but SHARDS has others. Start a cluster "
                + "with the same shards, or run the command without SHARDS.");
        }
    }

    private RestorePoint GetPoint(ShardBackups backups, RestorePoint wanted)
    {
        backups.ThrowIfAmbiguous();
        if (backups is { IsChosen: false, Count: > 1 })
        {
            Context.WriteWarnings(
                $"{backups.Name} has backups of {backups.Count} clusters. Using the one that began last. 'kvstore "
                + "backup list' shows the others, and --cluster chooses one.");
        }

        var point = backups.GetPoint(wanted.Time);
        if (point.Time != wanted.Time)
        {
            Context.WriteWarnings($"The backups of {backups.Name} end before {wanted}. Restoring their last write.");
        }

        return point;
    }

    private async Task<Restored> RestoreAsync(
        IBackupTarget target,
        RestorePoint point,
        string directory,
        Action<SlotMap?>? check,
        CancellationToken cancellationToken)
    {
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
        return new Restored(directory, json, text, slots);
    }

    private sealed record Restored(string Directory, object Json, string Text, SlotMap? Slots);
}
