using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>A store whose entry 1 is committed, and whose entries 2 and 3 are not, gets archived ones.</summary>
public sealed class LogExtenderTests : IDisposable
{
    private readonly MemoryDisk _disk = new();
    private NodeStore _store;

    public LogExtenderTests()
    {
        _store = Open();
        Entry[] entries = [Put(1, term: 1, "a"), Put(2, term: 1, "b"), Put(3, term: 1, "c")];
        var slice = new LogSlice(1, entries.Length, new EntryBatch { Entries = { entries } }.ToByteString());
        _store.State.Add(slice);
        _store.Log.Append(slice);
        var config = new ClusterConfig("old", new ClusterSettings(0, 0, 0, ""), Members: []);
        _store.Commit(new HardState(Term: 1, ClusterId: "old", CommitIndex: 1)
        {
            Terms = [new(1, 1)],
            Configs = [new(0, config), new(3, config)],
        });
        Reopen();
    }

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Archived_entries_replace_the_uncommitted_ones_of_a_deposed_leader()
    {
        new LogExtender(_store).AddEntries([Put(2, term: 1, "b"), Put(3, term: 2, "d")], FormatVersions.Latest);

        Reopen();
        using var view = _store.State.OpenView(_store.State.LastIndex, prefixOnly: false, nowMs: 0);
        Assert.Equal("abd", string.Concat(view.AllRows().Select(row => Encoding.UTF8.GetString(row.Key.Span))));
        var state = _store.Log.HardState;
        Assert.Equal((2, 3, 2), (state.Term, state.CommitIndex, _store.Log.Terms.TermAt(3)));
        Assert.Equal(FormatVersions.Latest, Assert.Single(state.Configs).Config.Format);
    }

    [Theory]
    [InlineData(2, 0)]
    [InlineData(1, 99)]
    public void Entries_of_another_history_are_refused(long term, long timeMs)
    {
        Entry[] entries = [new(Put(1, term, "a")) { TimeMs = timeMs }, Put(2, term: 2, "d")];

        Assert.Throws<InvalidDataException>(() => new LogExtender(_store).AddEntries(entries, FormatVersions.Latest));
    }

    private Entry Put(long index, long term, string key) =>
        new Entry { Index = index, Term = term, Key = ByteString.CopyFromUtf8(key) }.WithReplaced(_store);

    private NodeStore Open() => NodeStore.Open(new MemoryEngine(_disk), "node", new Random(1));

    private void Reopen()
    {
        _store.Dispose();
        _store = Open();
    }
}
