namespace KvStore.Backup;

/// <summary>Decides which of a cluster's backups are no longer needed.</summary>
/// <remarks>
/// The <i>base</i> is the last intact snapshot from before the retention window. Every point in the window can be
/// restored from the base or a later snapshot, so all that precedes the base can go.
/// </remarks>
public static class Retention
{
    /// <summary>Returns the snapshots that would make others expire if they were the base, newest first.</summary>
    /// <param name="windowStartMs">The earliest cluster time that must remain restorable.</param>
    public static IEnumerable<BackupSnapshot> GetBaseCandidates(BackupHistory history, long windowStartMs) =>
        history.Snapshots.Skip(1).Where(snapshot => snapshot.TimeMs <= windowStartMs).Reverse();

    /// <summary>Returns the names of the objects to delete, in an order in which that can stop at any point.</summary>
    /// <param name="verifiedBase">A candidate that has been read in full; null to keep all complete snapshots.</param>
    public static IEnumerable<string> FindExpired(BackupHistory history, BackupSnapshot? verifiedBase)
    {
        if (history.Snapshots is not [var oldest, ..])
        {
            return [];
        }

        // Another node may still be writing an incomplete snapshot, but a later one has made it redundant.
        var kept = verifiedBase ?? oldest;
        var latest = history.Snapshots[^1];
        var orphans = history.IncompleteSnapshots.Where(snapshot => snapshot.Manifest is null
            ? snapshot.Index <= latest.Index && snapshot.TimeMs < latest.TimeMs
            : snapshot.Index < kept.Index);
        var snapshots = history.Snapshots.TakeWhile(snapshot => snapshot.Folder != kept.Folder).Concat(orphans);
        var segments = history.Segments.Where(segment => segment.LastIndex <= kept.Index);
        return snapshots.SelectMany(snapshot => snapshot.Objects)
            .Concat(segments.Select(segment => segment.Source))
            .Select(item => item.Name);
    }
}
