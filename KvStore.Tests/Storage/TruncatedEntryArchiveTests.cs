using KvStore.Storage;
using KvStore.Tests.Redis;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Tests the files in which truncated log entries are saved.</summary>
public sealed class TruncatedEntryArchiveTests
{
    [Fact]
    public void A_flush_is_saved_although_it_names_no_key()
    {
        using var folder = new TemporaryFolder();

        new TruncatedEntryArchive(folder.Path)
            .Save([new Entry { Index = 7, Term = 2, DeletesAll = true }], DatabaseCatalog.Initial);

        Assert.Equal(
            ["""{"version":7,"term":2,"deletes_all":true}"""],
            File.ReadAllLines(Assert.Single(Directory.GetFiles(folder.Path))));
    }

    [Fact]
    public void A_document_is_saved_with_its_text()
    {
        using var folder = new TemporaryFolder();
        using var store = new CommandHarness();
        store.Run("JSON.SET", "k", "$", "[1,2]");

        new TruncatedEntryArchive(folder.Path).Save([store.LastEntry!], DatabaseCatalog.Initial);

        var line = Assert.Single(File.ReadAllLines(Assert.Single(Directory.GetFiles(folder.Path))));
        Assert.EndsWith(""","key":"k","type":"Json","value":"[1,2]"}""", line, StringComparison.Ordinal);
    }

    [Fact]
    public void Keys_are_recorded_with_their_database_and_as_clients_name_them()
    {
        using var folder = new TemporaryFolder();
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "node", Random.Shared);
        store.Commit(new HardState(Format: FormatVersions.Latest));
        var txn = new Transaction(store.State.LogTail);
        txn.Begin(nowMs: 1);
        txn.Put(new byte[] { 0xFF }, "v"u8.ToArray());
        txn.SwapDatabases(0, 2);
        txn.Put("k"u8.ToArray(), "w"u8.ToArray());
        txn.CreateEntry();
        txn.Entry!.SetPosition(term: 2, index: 7);

        new TruncatedEntryArchive(folder.Path).Save([txn.Entry], DatabaseCatalog.Initial);

        Assert.Equal(
            [
                """{"version":7,"term":2,"replaces_databases":{"0":2,"2":0}}""",
                """{"version":7,"term":2,"db":2,"key_base64":"/w==","value":"v"}""",
                """{"version":7,"term":2,"key":"k","value":"w"}""",
            ],
            File.ReadAllLines(Assert.Single(Directory.GetFiles(folder.Path))));
    }
}
