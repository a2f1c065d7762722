using System.Runtime.CompilerServices;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>Searches one cluster's archived log backwards. It downloads only as much as the caller consumes.</summary>
public sealed class LogSearch(IBackupTarget target)
{
    /// <summary>Whether only entries that flush or swap databases match.</summary>
    public bool OnlyFlushes { get; init; }

    /// <summary>
    /// If not null, only flushes match, and the writes in any database to this key or to those that match it as a
    /// pattern of <c>KEYS</c>.
    /// </summary>
    public byte[]? Key { get; init; }

    /// <summary>The inclusive lower bound of the time, in Unix milliseconds.</summary>
    public long SinceMs { get; init; } = long.MinValue;

    /// <summary>The inclusive upper bound of the time, in Unix milliseconds.</summary>
    public long UntilMs { get; init; } = long.MaxValue;

    /// <summary>Receives a sentence for each part of the log that cannot be searched.</summary>
    public required Action<string> OnWarning { get; init; }

    /// <summary>Returns the matching writes, newest first.</summary>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public async IAsyncEnumerable<ArchivedWrite> FindAsync(
        BackupHistory history, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var unusable = new HashSet<string>();
        var segments = SortByEnd(history, unusable);
        var clock = history.Clock;

        // Times never decrease along the log, so the first segment that ends too late holds the last possible match.
        var start = segments.Find(segment => clock.ToUnixAsOfThenMs(segment.TimeMs) > UntilMs)
            ?? segments.LastOrDefault();
        var nextIndex = start?.LastIndex ?? 0;
        while (Pop(segments, nextIndex) is { } segment && clock.ToUnixAsOfThenMs(segment.TimeMs) >= SinceMs)
        {
            if (await TryReadAsync(segment, cancellationToken) is not { } entries)
            {
                // A running cluster merges small segments, so a new one may have the same entries.
                unusable.Add(segment.Name);
                history = await BackupHistory.LoadAsync(target, history.ClusterId, cancellationToken);
                segments = SortByEnd(history, unusable);
                continue;
            }

            if (segment.LastIndex < nextIndex)
            {
                OnWarning($"The archive lacks the entries {segment.LastIndex + 1} to {nextIndex}.");
            }

            foreach (var entry in entries.Where(entry => entry.Index <= nextIndex && IsMatch(entry, clock)).Reverse())
            {
                yield return ArchivedWrite.From(entry, clock);
            }

            nextIndex = segment.FirstIndex - 1;
        }
    }

    private static List<LogSegment> SortByEnd(BackupHistory history, HashSet<string> unusable) =>
        [.. history.Segments.Where(segment => !unusable.Contains(segment.Name)).OrderBy(segment => segment.LastIndex)];

    // Removes and returns the last segment that has entries up to an index. Segments can overlap.
    private static LogSegment? Pop(List<LogSegment> segments, long maxIndex)
    {
        var position = segments.FindLastIndex(segment => segment.FirstIndex <= maxIndex);
        if (position < 0)
        {
            return null;
        }

        var found = segments[position];
        segments.RemoveRange(position, segments.Count - position);
        return found;
    }

    private async Task<IReadOnlyList<Entry>?> TryReadAsync(LogSegment segment, CancellationToken cancellationToken)
    {
        try
        {
            return segment.Decode(await target.ReadVerifiedAsync(segment.Name, cancellationToken));
        }
        catch (DamagedObjectException e)
        {
            OnWarning(e.Message);
            return null;
        }
    }

    private bool IsMatch(Entry entry, ClockSteps clock) =>
        entry.IsWrite
        && clock.ToUnixAsOfThenMs(entry.TimeMs) is var timeMs
        && timeMs >= SinceMs
        && timeMs <= UntilMs
        && (entry.AffectsUnlistedKeys || (!OnlyFlushes && (Key is null || ArchivedWrite.HasKey(entry, Key))));
}
