using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary>A command that turns the backups of a cluster, or of all of its shards, into data directories.</summary>
internal abstract class PointInTimeCommand : BackupCommand
{
    private readonly TimeOption _time = new("--time", "Use the archived writes up to and including this time.");

    private readonly Option<long?> _index =
        NumberOption.CreatePositive("--index", "Use the archived writes up to and including this log index.");

    protected PointInTimeCommand(string name, string description, CliContext context)
        : base(name, description, context)
    {
        AddOptions(PointOptions);
        RejectTogether(_time, _index);
    }

    protected Option[] PointOptions => [_time, _index];

    private string[] ClusterIds => ClusterId?.Split(',', StringSplitOptions.TrimEntries) ?? [];

    /// <summary>Restores the point into a directory or, with shards, into one below it for each.</summary>
    protected async Task<(List<Restored> Stores, bool HasShards)> RestoreAllAsync(
        IBackupTarget target, string directory, CancellationToken cancellationToken)
    {
        var point = new RestorePoint(Parsed.GetValue(_time), Parsed.GetValue(_index), ClusterId);
        var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
        if (await HasShardsAtAsync(catalog, point, cancellationToken))
        {
            return (await RestoreShardsAsync(catalog, point, directory, cancellationToken), HasShards: true);
        }

        WarnOfShards(catalog);

        // On Kubernetes, each shard restores itself with the same options.
        var restored = point.Index is null && (Context.IsOnShard || ClusterIds.Length > 1)
            ? await RestoreShardAsync(
                target, FindOwnBackups(catalog, point), directory, isAlone: true, cancellationToken)
            : await RestoreFolderAsync(target, catalog, point, directory, cancellationToken);
        return ([restored], HasShards: false);
    }

    /// <summary>Returns what receives the progress of a restore. It may stop the restore by throwing.</summary>
    protected virtual IProgress<BackupProgress> Watch(IProgress<BackupProgress> progress) => progress;

    // The map is a part of the data, so reading it takes a restore.
    private static async Task<SlotMap?> ReadMapAsync(
        IBackupTarget target, BackupHistory history, string directory, CancellationToken cancellationToken)
    {
        using var scratch = new ScratchDirectory(directory);
        using var store = NodeStore.Open(Path.GetFullPath(scratch.FullName), nodeId: null);
        await new BackupRestorer(target, new(ClusterId: history.ClusterId), store).RunAsync(cancellationToken);
        return store.State.LogTail.Catalog.Slots;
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

    // A cluster that has become the first shard has its earlier backups beside the folders of the shards. It has kept
    // its ID, so only the time tells which of the two places is meant.
    private async Task<bool> HasShardsAtAsync(
        BackupCatalog root, RestorePoint point, CancellationToken cancellationToken)
    {
        if (GetEndMs(root) is not { } endMs)
        {
            return root.Shards is not [];
        }

        if (!point.IsLatest && !(point.Time?.ToUnixTimeMilliseconds() > endMs))
        {
            return false;
        }

        foreach (var shard in root.Shards)
        {
            using var target = Context.CreateBackupTarget($"{root.Location}/{shard}");
            if (GetEndMs(await BackupCatalog.LoadAsync(target, cancellationToken)) > endMs)
            {
                return true;
            }
        }

        return false;

        long? GetEndMs(BackupCatalog catalog) => catalog.Histories
            .Where(history => ClusterId is null || ClusterIds.Contains(history.ClusterId))
            .SelectMany(history => history.Ranges)
            .Max(range => (long?)range.LastTimeMs);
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
                try
                {
                    shards.Add(await RestoreShardAsync(target, backups, path, isAlone: false, cancellationToken));
                }
                catch (Exception e) when (e is BackupException or StorageException)
                {
                    // Its advice can be an index or a verification, which both need the folder of one shard.
                    throw new CliException(
                        $"{backups.Name}: {e.Message}{Environment.NewLine}To verify this shard, or to restore the "
                        + $"shards one by one, start with --url {target.Location} --cluster {backups.Point.ClusterId}.",
                        e);
                }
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
                + "with the same shards (with Helm, set shards to their number), or run the command without SHARDS.");
        }
    }

    private ShardBackups FindOwnBackups(BackupCatalog catalog, RestorePoint point)
    {
        var backups = ShardBackups.Find(catalog.Location, catalog, point.Time, ClusterIds);
        if (backups is null)
        {
            // Locate explains a folder that has no point at all.
            var oldestMs = catalog.Locate(new RestorePoint()).History.Ranges[0].FirstTimeMs;
            throw new CliException(
                $"{catalog.Location} has no backups of {point}. Choose a time from {BackupRange.Format(oldestMs)} on. "
                + "If the shard was added later, leave it out (with Helm, set shards to their number at that time).");
        }

        // An ID that is not in this folder can be another shard's, but also a typing error.
        return ClusterId is null || backups.IsChosen
            ? backups
            : throw new CliException(
                $"{catalog.Location} has no backups of {point} with an ID in --cluster. Add one from kvstore backup "
                + $"list --url {catalog.Location}. {ShardBackups.ClusterIdsHint}");
    }

    private async Task<Restored> RestoreShardAsync(
        IBackupTarget target, ShardBackups backups, string directory, bool isAlone, CancellationToken cancellationToken)
    {
        backups.CheckTimes();
        var restored = await RestoreAsync(target, backups.Point, directory, CheckAsync, cancellationToken);
        if (backups is { IsChosen: false, All.Count: > 1 })
        {
            Context.WriteWarnings(
                $"{backups.Name} has backups of {backups.All.Count} clusters. Using {backups.History.ClusterId}. "
                + "'kvstore backup list' shows the others, and --cluster chooses one.");
        }

        if (backups is { IsAfterEnd: true, Time: { } time })
        {
            Context.WriteWarnings(
                $"The backups of {backups.Name} end before {BackupRange.Format(time)}. Restoring their last write.");
        }

        return restored;

        async Task CheckAsync(SlotMap? map, long keyCount)
        {
            await backups.CheckSuccessionAsync(map, other => ReadMapAsync(target, other, directory, cancellationToken));
            if (isAlone)
            {
                ThrowIfOtherShards(map);
            }
        }
    }

    // Only the data tells whether the folder is that of a shard, or of a cluster without shards.
    private async Task<Restored> RestoreFolderAsync(
        IBackupTarget target,
        BackupCatalog catalog,
        RestorePoint point,
        string directory,
        CancellationToken cancellationToken)
    {
        if (point is { IsLatest: true, ClusterId: null })
        {
            // After the loss of all disks, the most recent cluster may be an empty one that started by itself.
            WarnOfOtherClusters(catalog.GetHistories(clusterId: null));
        }

        var resolved = await ResolveAsync(target, point, cancellationToken);
        return await RestoreAsync(target, resolved, directory, CheckAsync, cancellationToken);

        async Task CheckAsync(SlotMap? map, long keyCount)
        {
            ThrowIfOtherShards(map);
            if (point is not { Index: null, ClusterId: null }
                || ShardBackups.Find(catalog.Location, catalog, point.Time, []) is not { Earlier: not [] } backups)
            {
                return;
            }

            // A wiped shard of commit d99d124e has backed up neither keys nor a map.
            if (map is not null || (keyCount == 0 && await ReadOtherMapAsync(backups.Earlier[0]) is not null))
            {
                backups.CheckTimes();
                await backups.CheckSuccessionAsync(map, ReadOtherMapAsync);
            }
        }

        Task<SlotMap?> ReadOtherMapAsync(BackupHistory other) =>
            ReadMapAsync(target, other, directory, cancellationToken);
    }

    private async Task<Restored> RestoreAsync(
        IBackupTarget target,
        RestorePoint point,
        string directory,
        Func<SlotMap?, long, Task> check,
        CancellationToken cancellationToken)
    {
        var (result, keyCount, slots) = await RestoreDirectory.CreateAsync(directory, async store =>
        {
            using var progress = new BackupProgressReporter(Context, "restored");
            var restored = await new BackupRestorer(target, point, store, Watch(progress))
                .RunAsync(cancellationToken);

            // The count tells the operator at once whether the point lies before or after a flush.
            var count = store.State.CountKeys();
            await check(store.State.LogTail.Catalog.Slots, count);
            return (restored, count, store.State.LogTail.Catalog.Slots);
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

    /// <summary>The data directory of a cluster or a shard.</summary>
    protected sealed record Restored(string Directory, object Json, string Text, SlotMap? Slots);
}
