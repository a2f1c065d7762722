using System.Runtime.CompilerServices;
using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Checks after each committed entry that the rows of the search indexes are those that follow from their documents.
/// It checks the model, whose rows every node and every restored backup must have.
/// </summary>
internal sealed class IndexRowCheck(World world)
{
    private static readonly string IndexIdPrefix = $"{ElementRow.IndexMarker:X2}";

    // Deriving the rows of every document after every entry would take most of a run's time.
    private readonly ConditionalWeakTable<ExpectedWrite, List<DerivedRows>> _derived = [];
    private readonly Dictionary<ByteString, long> _buildTerms = []; // In which each index's latest build has started.

    private KeySource EmptyStore => field ??= CreateEmptyStore();

    /// <summary>Starts the checks. Call it before the first index is created.</summary>
    public void Start()
    {
        world.Oracle.Committed += OnCommitted;
        world.ConvergenceChecks.Add(FindUnfinishedBuild);
    }

    private static KeySource CreateEmptyStore()
    {
        var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), "model", new Random(0), cacheBytes: 4_000);
        store.Commit(new HardState(Format: FormatVersions.Latest) { Terms = [new TermStart(1, 1)] });
        return store.State.LogTail;
    }

    private static string GetTreeId(StoredIndex index, IndexTree tree) =>
        Convert.ToHexString(index.TreePrefixes[(int)tree].AsSpan(1));

    private string? FindUnfinishedBuild() =>
        world.Oracle.CommittedState.Catalog.Indexes.FirstOrDefault(index => index.IsBuilding) is { } building
            ? $"the index {building.Name.ToStringUtf8()} is still being built"
            : null;

    private void OnCommitted(Entry entry, ExpectedState before, ExpectedState after)
    {
        var indexes = after.Catalog.Indexes;
        var writtenKeys = entry.GetKeyRows().Select(row => KeyName.ToText(row.Key.Span)).ToList();
        var hasIndexRows = entry.GetRows().Any(row => ElementRow.IsIndexKey(row.Key.Span));
        var mayChangeAll = hasIndexRows || entry.DeletesAll || before.Catalog != after.Catalog;
        if (mayChangeAll)
        {
            CheckNoOrphans(entry, after);
        }

        foreach (var index in indexes)
        {
            var wasBuilding = before.Catalog.Indexes.Any(earlier => earlier.Id == index.Id && earlier.IsBuilding);
            var hasWrittenKey = writtenKeys.Exists(key => ExpectedDocument.FindCoveredKey(index, key) is not null);
            if (hasWrittenKey && entry.Fingerprint == 0)
            {
                world.Count(entry.EvictedKeyCount > 0 ? "indexed key evicted" : "indexed key swept");
            }

            if (wasBuilding && !index.IsBuilding)
            {
                world.Count(entry.Term == _buildTerms[index.Id] ? "index built" : "index built by a later leader");
            }
            else if (index.IsBuilding && !wasBuilding)
            {
                _buildTerms[index.Id] = entry.Term;
            }

            if (!index.IsBuilding && (mayChangeAll || hasWrittenKey))
            {
                CheckRows(entry, after, index);
            }
        }
    }

    private void CheckNoOrphans(Entry entry, ExpectedState state)
    {
        var listed = state.Catalog.Indexes
            .SelectMany(index => Enum.GetValues<IndexTree>().Select(tree => GetTreeId(index, tree)))
            .ToHashSet();
        foreach (var (id, rows) in state.Collections)
        {
            if (id.StartsWith(IndexIdPrefix, StringComparison.Ordinal) && !rows.IsEmpty && !listed.Contains(id))
            {
                world.Oracle.Fail($"Index Consistency: after entry {entry.Index}, the rows of {id} have no index.");
            }
        }
    }

    private void CheckRows(Entry entry, ExpectedState state, StoredIndex index)
    {
        world.Count("index rows checked");
        var expected = state.StoredKeys.SelectMany(key => GetRows(state, index, key.Key, key.Value)).ToHashSet();
        var stored = Enum.GetValues<IndexTree>()
            .SelectMany(tree => state.GetElements(index.TreePrefixes[(int)tree].AsSpan(1))
                .Select(row => (tree, row.Key, row.Value)))
            .ToList();
        if (!expected.SetEquals(stored))
        {
            world.Oracle.Fail(
                $"Index Consistency: after entry {entry.Index}, the index {index.Name.ToStringUtf8()} lacks the rows "
                + $"[{string.Join(", ", expected.Except(stored))}], "
                + $"and should not have [{string.Join(", ", stored.Except(expected))}].");
        }
    }

    private List<(IndexTree Tree, string Name, string Value)> GetRows(
        ExpectedState state, StoredIndex index, string storedKey, ExpectedWrite write)
    {
        if (write.Type != index.Type)
        {
            return [];
        }

        var elements = state.GetElements(CollectionMetadata.Parser.ParseFrom(write.Value!.Value.Span).Id.Span);
        var known = _derived.GetOrCreateValue(write);
        var derived = known.Find(each => each.Index.Equals(index) && ReferenceEquals(each.Elements, elements));
        if (derived is null)
        {
            var document = ExpectedDocument.Find(state, index, storedKey);
            derived = new DerivedRows(index, elements, document?.DeriveRows(index, EmptyStore) ?? []);
            known.Add(derived);
        }

        return derived.Rows;
    }

    private sealed record DerivedRows(
        StoredIndex Index, object Elements, List<(IndexTree Tree, string Name, string Value)> Rows);
}
