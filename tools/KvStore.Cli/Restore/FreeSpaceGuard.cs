using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Restore;

/// <summary>Stops the unpacking of a backup before it fills a volume, which a running node may be using.</summary>
/// <param name="directory">Where the backup is unpacked.</param>
/// <param name="progress">Receives each report, after which the free space is checked.</param>
internal sealed class FreeSpaceGuard(CliContext context, string directory, IProgress<BackupProgress> progress)
    : IProgress<BackupProgress>
{
    private const long MaxDefaultReserveBytes = 1L << 30;

    private readonly long _configuredReserveBytes = context.GetConfiguredReserveBytes();

    /// <inheritdoc cref="ThrowIfLow" path="/exception"/>
    public void Report(BackupProgress value)
    {
        progress.Report(value);
        ThrowIfLow();
    }

    /// <exception cref="CliException">The free space is close to a node's reserve.</exception>
    public void ThrowIfLow()
    {
        var (capacityBytes, availableBytes) = context.MeasureVolume(directory);
        var defaultReserveBytes = Math.Min(capacityBytes / 4, MaxDefaultReserveBytes);

        // The margin is for what the node and this tool write between two checks, including their compactions.
        var requiredBytes = Math.Max(_configuredReserveBytes, defaultReserveBytes) + defaultReserveBytes;
        if (availableBytes < requiredBytes)
        {
            throw new CliException(
                $"There is too little space to unpack the backup in {directory}: {ByteSize.Format(availableBytes)} "
                + $"is free, and {ByteSize.Format(requiredBytes)} must stay free in case a node uses the volume. "
                + "Nothing was written. Pass --temp-dir with a directory on another volume.");
        }
    }
}
