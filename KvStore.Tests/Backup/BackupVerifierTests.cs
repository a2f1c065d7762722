using KvStore.Backup;
using KvStore.Storage;

namespace KvStore.Tests.Backup;

public sealed class BackupVerifierTests
{
    [Fact]
    public async Task A_backup_that_is_too_old_to_restore_is_not_reported_as_intact()
    {
        var target = new MemoryBackupTarget();
        var location = new BackupLocation(target, "cluster", new Random(1));
        var snapshot = BackupSnapshot.Create(location.ClusterId, location.Random, index: 1, timeMs: 1_800_000_000_000);
        var chunk = new SnapshotChunk { Index = 1, Format = FormatVersions.Oldest - 1, IsLast = true };
        await snapshot.WriteManifestAsync(
            location, [await snapshot.WritePartAsync(location, chunk, TestRun.Token)], TestRun.Token);
        var history = await BackupHistory.LoadAsync(target, location.ClusterId, TestRun.Token);

        await Assert.ThrowsAsync<DataTooOldException>(
            () => BackupVerifier.VerifyAsync(target, history, progress: null, TestRun.Token));
    }
}
