using KvStore.Backup;
using KvStore.Storage;
using KvStore.Tests.Backup;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Fuzz;

/// <summary>
/// Changes one object of a backup and repairs its hash. It then verifies, searches and restores the backup, and uses
/// the restored store.
/// </summary>
internal sealed class BackupObjectTarget : FuzzTarget
{
    private const int MaxSweeps = 10;

    private List<string> _originalRows = [];

    // An object states its size, and a large write that of its fragments. Each is read several times.
    protected override long MaxAllocatedBytes => base.MaxAllocatedBytes + (3L * BackupValidator.MaxBufferBytes);

    protected override async Task InitializeAsync()
    {
        using var store = new CommandHarness(disk: await TryRestoreAsync(SampleBackup.Create().Write()));
        _originalRows = ReadCollectionRows(store);
    }

    protected override async Task<bool> RunAsync(Random random)
    {
        var target = Mutate(SampleBackup.Create(), random);
        await VerifyAndSearchAsync(target);
        if (await TryRestoreAsync(target) is not { } disk)
        {
            return false;
        }

        using var store = new CommandHarness(random.Next(3), disk: disk);
        UseStore(store, hasIntactCollections: ReadCollectionRows(store).SequenceEqual(_originalRows));
        return true;
    }

    private static MemoryBackupTarget Mutate(SampleBackup backup, Random random)
    {
        var changedPosition = random.Next(backup.Chunks.Count + 2);
        switch (random.Next(8))
        {
            case 0:
                return backup.Write(changeStored: ChangeOne);
            case 1:
                return backup.Write(changeContent: ChangeOne);
            case 2 or 3 or 4:
                random.MutateField(random.Pick(backup.Chunks));
                return backup.Write();
            default:
                random.MutateField(backup.Log);
                return backup.Write();
        }

        byte[] ChangeOne(int position, byte[] bytes) => position == changedPosition ? random.Mutate(bytes) : bytes;
    }

    private static async Task VerifyAndSearchAsync(MemoryBackupTarget target)
    {
        var history = await BackupHistory.LoadAsync(target, SampleBackup.ClusterId, default);
        try
        {
            await BackupVerifier.VerifyAsync(target, history, progress: null, default);
            await new LogSearch(target) { OnWarning = _ => { } }.FindAsync(history, default).ToListAsync();
        }
        catch (Exception e) when (e is BackupException and not DamagedObjectException or StorageException)
        {
            // An object claims to be from another release.
        }
    }

    private static async Task<MemoryDisk?> TryRestoreAsync(MemoryBackupTarget target)
    {
        var disk = new MemoryDisk();
        using var store = NodeStore.Open(new MemoryEngine(disk), nodeId: null, new Random(1), cacheBytes: 1 << 20);
        try
        {
            await new BackupRestorer(target, new RestorePoint(), store).RunAsync(default);
            return disk;
        }
        catch (Exception e) when (e is BackupException or StorageException)
        {
            return null;
        }
    }

    private static List<string> ReadCollectionRows(CommandHarness store)
    {
        using var view = store.Store.State.OpenAppliedView();
        return
        [
            .. view.AllRows()
                .Where(row => row.Type != DataType.String || ElementRow.IsElementKey(row.Key.Span))
                .Select(row => $"{row.Type} {row.ExpiresAtMs} {ToHex(row.Key)} {ToHex(row.Value)}"),
        ];

        static string ToHex(ReadOnlyMemory<byte> bytes) => Convert.ToHexString(bytes.Span);
    }

    // A restore checks what a node itself interprets. It does not check that the rows of a collection agree with each
    // other, so commands on a forged collection may fail. They must not keep the store from being used and flushed.
    private static void UseStore(CommandHarness store, bool hasIntactCollections)
    {
        for (var database = 0; database < 4; database++)
        {
            store.Database = database;
            store.ExecuteChecked("DBSIZE");
            foreach (var key in store.ExecuteChecked("KEYS *").Items!.Select(key => key.Text.ToArray()))
            {
                Assert.Equal(1, store.ExecuteChecked("EXISTS", key).Number);
                if (hasIntactCollections)
                {
                    store.ExecuteChecked("DUMP", key);
                }
            }

            store.ExecuteChecked("SET new 1");
        }

        store.NowMs += 1_000_000;
        for (var sweeps = 0; hasIntactCollections && store.SweepExpired(); sweeps++)
        {
            Assert.True(sweeps < MaxSweeps, "Active expiration does not finish.");
        }

        store.ExecuteChecked("FLUSHALL");
        store.Reopen();
        Assert.Equal("*0", store.Run("KEYS", "*"));
    }
}
