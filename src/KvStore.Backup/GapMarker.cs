namespace KvStore.Backup;

/// <summary>An empty object which says that a leader has skipped entries instead of archiving them.</summary>
/// <remarks>
/// Its name is <c>CLUSTER/gaps/INDEX-…</c>. The names of the segments do not always show such a gap, because a failed
/// upload can leave a damaged segment that seems to fill it. A leader that finds no backups writes one too.
/// </remarks>
/// <param name="Index">The last skipped index. The gap is closed by a snapshot at this index or a later one.</param>
public sealed record GapMarker(BackupObject Source, long Index)
{
    /// <summary>Returns the marker that a listed object is; null if it is something else.</summary>
    public static GapMarker? Parse(BackupObject item) =>
        VerifiedObjects.GetStem(item.Name)?.Split('/') is [_, "gaps", var file]
        && NameFields.ParseNumbers([file]) is [var index]
            ? new GapMarker(item, index)
            : null;

    /// <summary>Uploads a marker and reads it back.</summary>
    /// <inheritdoc cref="VerifiedObjects.WriteVerifiedAsync" path="/exception"/>
    public static Task WriteAsync(BackupLocation location, long index, CancellationToken cancellationToken)
    {
        var stem = string.Create(CultureInfo.InvariantCulture, $"{location.ClusterId}/gaps/{index:D16}");
        return location.WriteVerifiedAsync(stem, ReadOnlyMemory<byte>.Empty, cancellationToken);
    }
}
