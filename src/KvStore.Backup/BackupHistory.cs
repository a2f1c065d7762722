using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>The backups of one cluster, as far as a listing tells. No object has been read or checked.</summary>
public sealed class BackupHistory
{
    /// <summary>Derives a cluster's history from the names of its objects. Unknown names are ignored.</summary>
    /// <param name="listing">The sorted objects below the cluster's ID.</param>
    public BackupHistory(string clusterId, IReadOnlyList<BackupObject> listing)
    {
        var snapshots = BackupSnapshot.ParseAll(listing)
            .OrderBy(snapshot => (snapshot.Index, snapshot.TimeMs))
            .ToList();
        ClusterId = clusterId;
        Snapshots = snapshots.FindAll(snapshot => snapshot.IsComplete);
        IncompleteSnapshots = snapshots.FindAll(snapshot => !snapshot.IsComplete);
        Segments = [.. listing.Select(LogSegment.Parse).OfType<LogSegment>().OrderBy(segment => segment.FirstIndex)];
        GapMarkers = [.. listing.Select(GapMarker.Parse).OfType<GapMarker>()];
        ClockMarkers = [.. listing.Select(ClockMarker.Parse).OfType<ClockMarker>()];
        Clock = new([.. ClockMarkers.Select(marker => marker.Step).OrderBy(step => step.AtMs)]);
        SizeBytes = snapshots.Sum(snapshot => snapshot.SizeBytes) + Segments.Sum(segment => segment.Source.SizeBytes);
        Ranges = FindRanges();
        Gaps = FindGaps();
    }

    /// <summary>The ID of the cluster, with which the names of all its objects start.</summary>
    public string ClusterId { get; }

    /// <summary>The complete snapshots, oldest first.</summary>
    public IReadOnlyList<BackupSnapshot> Snapshots { get; }

    /// <summary>The snapshots that are being written, were abandoned, or have lost a part.</summary>
    public IReadOnlyList<BackupSnapshot> IncompleteSnapshots { get; }

    /// <summary>The complete snapshots, and then the incomplete ones.</summary>
    public IEnumerable<BackupSnapshot> AllSnapshots => Snapshots.Concat(IncompleteSnapshots);

    /// <summary>The archived log, ordered by first index.</summary>
    public IReadOnlyList<LogSegment> Segments { get; }

    /// <summary>Where leaders have skipped entries, ordered by index.</summary>
    public IReadOnlyList<GapMarker> GapMarkers { get; }

    /// <summary>The steps of the wall clocks, oldest first.</summary>
    public IReadOnlyList<ClockMarker> ClockMarkers { get; }

    /// <summary>Converts the cluster times of the snapshots and the log to the times that operators use.</summary>
    public ClockSteps Clock { get; }

    /// <summary>
    /// The points that can be restored, oldest first. A range starts at a snapshot, and ends where the log that follows
    /// the snapshot ends.
    /// </summary>
    public IReadOnlyList<BackupRange> Ranges { get; }

    /// <summary>
    /// The indexes after the first range that cannot be restored: those between two ranges, and those of a log that no
    /// snapshot precedes yet.
    /// </summary>
    public IReadOnlyList<BackupRange> Gaps { get; }

    /// <summary>The stored size of all snapshots and segments.</summary>
    public long SizeBytes { get; }

    /// <summary>Lists one cluster's backups.</summary>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public static async Task<BackupHistory> LoadAsync(
        IBackupTarget target, string clusterId, CancellationToken cancellationToken) =>
        new(clusterId, await target.ListAsync($"{clusterId}/", cancellationToken));

    /// <summary>Returns the fewest segments that continue the log after an index, as far as it has no gap.</summary>
    /// <param name="excluded">The names of segments that must not be used.</param>
    internal List<LogSegment> FindSegmentsAfter(long index, IReadOnlySet<string> excluded)
    {
        var chain = new List<LogSegment>();
        for (var position = 0; ;)
        {
            LogSegment? longest = null;
            for (; position < Segments.Count && Segments[position].FirstIndex <= index + 1; position++)
            {
                var segment = Segments[position];
                if (segment.LastIndex > (longest?.LastIndex ?? index) && !excluded.Contains(segment.Name))
                {
                    longest = segment;
                }
            }

            if (longest is null)
            {
                return chain;
            }

            chain.Add(longest);
            index = longest.LastIndex;
        }
    }

    private List<BackupRange> FindRanges()
    {
        var ranges = new List<BackupRange>();
        var position = 0;
        foreach (var snapshot in Snapshots)
        {
            var timeMs = Clock.ToUnixAsOfThenMs(snapshot.TimeMs);
            if (ranges.Count == 0 || snapshot.Index > ranges[^1].LastIndex)
            {
                ranges.Add(new BackupRange(snapshot.Index, snapshot.Index, timeMs, timeMs));
            }

            var lastIndex = ranges[^1].LastIndex;
            var lastTimeMs = Math.Max(ranges[^1].LastTimeMs, timeMs);
            for (; position < Segments.Count && Segments[position].FirstIndex <= lastIndex + 1; position++)
            {
                if (Segments[position].LastIndex > lastIndex)
                {
                    lastIndex = Segments[position].LastIndex;
                    lastTimeMs = Math.Max(lastTimeMs, Clock.ToUnixAsOfThenMs(Segments[position].TimeMs));
                }
            }

            ranges[^1] = ranges[^1] with { LastIndex = lastIndex, LastTimeMs = lastTimeMs };
        }

        return ranges;
    }

    private List<BackupRange> FindGaps()
    {
        var gaps = Ranges.Zip(Ranges.Skip(1), (before, after) =>
            new BackupRange(before.LastIndex + 1, after.FirstIndex - 1, before.LastTimeMs, after.FirstTimeMs)).ToList();
        gaps.RemoveAll(gap => gap.FirstIndex > gap.LastIndex);
        if (Ranges is [.., var last] && Segments.MaxBy(segment => segment.LastIndex) is { } newest
            && newest.LastIndex > last.LastIndex)
        {
            var timeMs = Clock.ToUnixAsOfThenMs(newest.TimeMs);
            gaps.Add(new BackupRange(last.LastIndex + 1, newest.LastIndex, last.LastTimeMs, timeMs));
        }

        return gaps;
    }
}
