using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>An object with consecutive committed log entries, as an encoded <see cref="EntryBatch"/>.</summary>
/// <remarks>
/// Its name is <c>CLUSTER/log/DATE/HOUR/LAST-FIRST-TIME-FORMAT-…</c>, so a listing tells all that a catalog needs.
/// Segments can overlap. They then agree, because committed entries never change.
/// </remarks>
/// <param name="TimeMs">The cluster time of the last entry, in milliseconds.</param>
/// <param name="Format">The cluster's format when the segment was written.</param>
public sealed record LogSegment(BackupObject Source, long FirstIndex, long LastIndex, long TimeMs, int Format)
{
    /// <summary>The object's name in the target.</summary>
    public string Name => Source.Name;

    /// <summary>Returns the prefix of the segments whose last entry lies in the same hour as a time.</summary>
    public static string GetHourPrefix(string clusterId, long timeMs) => string.Create(
        CultureInfo.InvariantCulture,
        $"{clusterId}/log/{DateTimeOffset.FromUnixTimeMilliseconds(timeMs):yyyy-MM-dd'/'HH}/");

    /// <summary>Returns the segment that a listed object is; null if it is something else.</summary>
    public static LogSegment? Parse(BackupObject item) =>
        VerifiedObjects.GetStem(item.Name)?.Split('/') is [_, "log", _, _, var file]
        && NameFields.ParseNumbers(file.Split('-')) is [var last, var first, var timeMs, var format]
        && NameFields.IsTime(timeMs)
            ? new LogSegment(item, first, last, timeMs, (int)format)
            : null;

    /// <summary>Uploads a segment and reads it back.</summary>
    /// <param name="timeMs">The cluster time of the last entry.</param>
    /// <inheritdoc cref="VerifiedObjects.WriteVerifiedAsync" path="/exception"/>
    public static async Task<LogSegment> WriteAsync(
        BackupLocation location, LogSlice entries, long timeMs, int format, CancellationToken cancellationToken)
    {
        var prefix = GetHourPrefix(location.ClusterId, timeMs);
        var stem = string.Create(
            CultureInfo.InvariantCulture, $"{prefix}{entries.LastIndex:D16}-{entries.FirstIndex}-{timeMs}-{format}");
        var item = await location.WriteVerifiedAsync(stem, entries.Batch.Memory, cancellationToken);
        return new LogSegment(item, entries.FirstIndex, entries.LastIndex, timeMs, format);
    }

    /// <summary>Decodes the segment's content.</summary>
    /// <exception cref="DamagedObjectException">The content is not the entries that the name announces.</exception>
    /// <exception cref="StorageException">A newer release or too old a build wrote the segment.</exception>
    public IReadOnlyList<Entry> Decode(byte[] content)
    {
        var entries = VerifiedObjects.Decode(Name, () => BackupValidator.ReadEntries(content, Format));
        var isComplete = entries.Count == LastIndex - FirstIndex + 1
            && entries.Index().All(pair => pair.Item.Index == FirstIndex + pair.Index);
        return isComplete
            ? entries
            : throw new DamagedObjectException(Name, $"does not hold the entries {FirstIndex} to {LastIndex}");
    }
}
