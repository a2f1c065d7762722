namespace KvStore.Backup;

/// <summary>Decides which of a cluster's backups are no longer needed.</summary>
/// <remarks>
/// The <i>base</i> is the last intact snapshot from before the retention window. Every point in the window can be
/// restored from the base or a later snapshot, so all that precedes the base can go. Nothing else can, not even the
/// parts of a snapshot without a manifest: a former leader may complete it, and make it the base, while they are being
/// deleted.
/// </remarks>
public static class Retention
{
    /// <summary>Returns the snapshots that would make others expire if they were the base, newest first.</summary>
    /// <param name="windowStartMs">The earliest cluster time that must remain restorable.</param>
    public static IEnumerable<BackupSnapshot> GetBaseCandidates(BackupHistory history, long windowStartMs) =>
        history.Snapshots
            .Where(snapshot => snapshot.TimeMs <= windowStartMs && FindPreceding(history, snapshot).Any())
            .Reverse();

    /// <summary>Returns the names of the objects to delete, in an order in which that can stop at any point.</summary>
    /// <param name="verifiedBase">A candidate that has been read in full.</param>
    public static IEnumerable<string> FindExpired(BackupHistory history, BackupSnapshot verifiedBase)
    {
        // The last step before the base still applies to it.
        var markers = history.ClockMarkers.Where(marker => marker.Step.AtMs <= verifiedBase.TimeMs).SkipLast(1);
        return FindPreceding(history, verifiedBase)
            .Concat(markers.Select(marker => marker.Source))
            .Select(item => item.Name);
    }

    private static IEnumerable<BackupObject> FindPreceding(BackupHistory history, BackupSnapshot kept)
    {
        var snapshots = history.AllSnapshots.Where(snapshot => Precedes(snapshot, kept));
        var segments = history.Segments.Where(segment => segment.LastIndex <= kept.Index);
        var markers = history.GapMarkers.Where(marker => marker.Index <= kept.Index);
        return snapshots.SelectMany(snapshot => snapshot.Objects)
            .Concat(segments.Select(segment => segment.Source))
            .Concat(markers.Select(marker => marker.Source));
    }

    private static bool Precedes(BackupSnapshot first, BackupSnapshot second) =>
        first.Index < second.Index || (first.Index == second.Index && first.TimeMs < second.TimeMs);
}
