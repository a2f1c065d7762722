using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Restore;

/// <summary>Stops the unpacking of a backup before it fills a volume, which a running node may be using.</summary>
/// <param name="directory">Where the backup is unpacked.</param>
/// <param name="progress">Receives each report, after which the free space is checked.</param>
internal sealed class FreeSpaceGuard(CliContext context, string directory, IProgress<BackupProgress> progress)
    : IProgress<BackupProgress>
{
    /// <inheritdoc cref="ThrowIfLow" path="/exception"/>
    public void Report(BackupProgress value)
    {
        progress.Report(value);
        ThrowIfLow();
    }

    /// <exception cref="CliException">The free space is close to a node's reserve.</exception>
    public void ThrowIfLow() =>
        FreeSpace.ThrowIfLow(context, directory, "the backup", "Pass --temp-dir with a directory on another volume.");
}
