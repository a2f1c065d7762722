using KvStore.Node.Configuration;

namespace KvStore.Tests.Backup;

public sealed class BackupOptionsTests
{
    [Theory]
    [InlineData(0, 2)]
    [InlineData(64, 8)]
    [InlineData(1_000, 16)]
    public void The_parts_of_a_snapshot_grow_with_large_data(long stateGb, int partMb) =>
        Assert.Equal(partMb << 20, new BackupOptions { Target = new MemoryBackupTarget() }.GetPartBytes(stateGb << 30));
}
