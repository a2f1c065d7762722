using KvStore.Raft;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>The last entry that a node can get from the backups.</summary>
/// <param name="Time">When it was logged.</param>
public sealed record ArchiveEnd(LogPosition Position, DateTimeOffset Time);

/// <summary>Brings a survivor of a lost cluster up to the end of that cluster's backups. Use it only once.</summary>
/// <remarks>
/// It replays the log after the survivor's commit index. Only if that log has a gap does it install a snapshot.
/// </remarks>
public sealed class ArchiveCatchUp(IBackupTarget target, string clusterId)
{
    private readonly HashSet<string> _damaged = []; // The names of segments, and the folders of snapshots.
    private readonly List<string> _damage = [];
    private BackupHistory _history = null!;

    /// <summary>Finds how far the backups continue a log.</summary>
    /// <param name="commitIndex">The index up to which that log is committed.</param>
    /// <returns>Null if they have nothing after that index.</returns>
    /// <exception cref="IOException">The target failed.</exception>
    /// <exception cref="StorageException">The backups have an unsupported format.</exception>
    public async Task<ArchiveEnd?> FindEndAsync(long commitIndex, CancellationToken cancellationToken)
    {
        _history = await BackupHistory.LoadAsync(target, clusterId, cancellationToken);
        while (true)
        {
            var (snapshot, segments) = Plan(commitIndex);
            try
            {
                if (segments is [.., var segment])
                {
                    var last = segment.Decode(await target.ReadVerifiedAsync(segment.Name, cancellationToken))[^1];
                    return CreateEnd(new LogPosition(last.Term, last.Index), last.TimeMs);
                }

                var chunk = snapshot is null
                    ? null
                    : await snapshot.ReadChunksAsync(target, cancellationToken).FirstAsync(cancellationToken);
                return chunk is null ? null : CreateEnd(chunk.GetTerms().PositionAt(chunk.Index), chunk.TimeMs);
            }
            catch (DamagedObjectException e)
            {
                Exclude(e, snapshot); // The leader may have been lost while it wrote the object.
            }
        }
    }

    /// <summary>Adds to a store what it lacks of the backups. After a failure, it keeps what it has got.</summary>
    /// <exception cref="IOException">The target failed, or the backups are damaged or of another history.</exception>
    /// <exception cref="StorageException">The store failed, or the backups have an unsupported format.</exception>
    public async Task RunAsync(NodeStore store, CancellationToken cancellationToken)
    {
        var log = new LogExtender(store);
        var end = await FindEndAsync(log.CommitIndex, cancellationToken);
        while (end is not null && !log.Contains(end.Position))
        {
            var (snapshot, segments) = Plan(log.CommitIndex);
            if (snapshot is null && segments is [])
            {
                throw new BackupException(
                    $"The backups reach entry {end.Position.Index}, but are damaged after {log.CommitIndex}. "
                    + string.Join(' ', _damage));
            }

            try
            {
                await ReplayAsync(log, snapshot, segments, cancellationToken);
            }
            catch (DamagedObjectException e)
            {
                Exclude(e, snapshot);
            }
            catch (InvalidDataException e)
            {
                throw new BackupException($"The backups in {target.Location} do not continue this log. {e.Message}");
            }
        }
    }

    private async Task ReplayAsync(
        LogExtender log, BackupSnapshot? snapshot, List<LogSegment> segments, CancellationToken cancellationToken)
    {
        if (snapshot is not null)
        {
            await foreach (var chunk in snapshot.ReadChunksAsync(target, cancellationToken))
            {
                log.AddChunk(chunk);
            }
        }

        var names = segments.ConvertAll(segment => segment.Name);
        await foreach (var (position, content) in target.ReadAllVerifiedAsync(names, cancellationToken).Index())
        {
            log.AddEntries(segments[position].Decode(content), segments[position].Format);
        }
    }

    private ArchiveEnd CreateEnd(LogPosition position, long clusterTimeMs) =>
        new(position, _history.Clock.ToDateAsOfThen(clusterTimeMs));

    private (BackupSnapshot? Snapshot, List<LogSegment> Segments) Plan(long commitIndex)
    {
        var segments = _history.FindSegmentsAfter(commitIndex, _damaged);
        var reachedIndex = segments is [.., var last] ? last.LastIndex : commitIndex;
        var snapshot = _history.Snapshots.LastOrDefault(
            candidate => candidate.Index > reachedIndex && !_damaged.Contains(candidate.Folder));
        return (snapshot, snapshot is null ? segments : _history.FindSegmentsAfter(snapshot.Index, _damaged));
    }

    private void Exclude(DamagedObjectException damage, BackupSnapshot? snapshot)
    {
        var isOfSnapshot = snapshot is not null && damage.Name.StartsWith(snapshot.Folder, StringComparison.Ordinal);
        _damaged.Add(isOfSnapshot ? snapshot!.Folder : damage.Name);
        _damage.Add(damage.Message);
    }
}
