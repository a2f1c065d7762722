using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>An empty object that records a step of the cluster's wall clocks.</summary>
/// <remarks>
/// Its name is <c>CLUSTER/clock/TIME-UNIXTIME-…</c>, with the step's cluster time and the Unix time right after it.
/// All other times in a backup are cluster time, which never jumps, so a wrong clock makes no backup expire early.
/// </remarks>
public sealed record ClockMarker(BackupObject Source, ClockStep Step)
{
    /// <summary>Returns the marker that a listed object is; null if it is something else.</summary>
    public static ClockMarker? Parse(BackupObject item) =>
        VerifiedObjects.GetStem(item.Name)?.Split('/') is [_, "clock", var file]
        && NameFields.ParseNumbers(file.Split('-')) is [var atMs, var unixMs]
            ? new ClockMarker(item, new ClockStep(atMs, unixMs - atMs))
            : null;

    /// <summary>Lists the steps that a cluster's backups have.</summary>
    /// <exception cref="BackupTargetException">The target failed.</exception>
    public static async Task<HashSet<ClockStep>> ListAsync(BackupLocation location, CancellationToken cancellationToken)
    {
        var listing = await location.Target.ListAsync($"{location.ClusterId}/clock/", cancellationToken);
        return [.. listing.Select(Parse).OfType<ClockMarker>().Select(marker => marker.Step)];
    }

    /// <summary>Uploads a marker and reads it back.</summary>
    /// <inheritdoc cref="VerifiedObjects.WriteVerifiedAsync" path="/exception"/>
    public static Task WriteAsync(BackupLocation location, ClockStep step, CancellationToken cancellationToken)
    {
        var unixMs = ClockSteps.Shift(step.AtMs, step.OffsetMs);
        var stem = string.Create(CultureInfo.InvariantCulture, $"{location.ClusterId}/clock/{step.AtMs:D16}-{unixMs}");
        return location.WriteVerifiedAsync(stem, ReadOnlyMemory<byte>.Empty, cancellationToken);
    }
}
