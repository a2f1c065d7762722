using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Tests the files in which truncated log entries are saved.</summary>
public sealed class TruncatedEntryArchiveTests
{
    [Fact]
    public void A_flush_is_saved_although_it_names_no_key()
    {
        using var folder = new TemporaryFolder();

        new TruncatedEntryArchive(folder.Path).Save([new Entry { Index = 7, Term = 2, DeletesAll = true }]);

        Assert.Equal(
            ["""{"version":7,"term":2,"deletes_all":true}"""],
            File.ReadAllLines(Assert.Single(Directory.GetFiles(folder.Path))));
    }
}
