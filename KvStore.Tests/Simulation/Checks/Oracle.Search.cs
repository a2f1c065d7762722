using KvStore.Node.Execution;
using KvStore.Resp;

namespace KvStore.Tests.Simulation;

// Checks that a query returns exactly the matching documents of the state that it has read.
internal sealed partial class Oracle
{
    /// <summary>Checks a query that a leader has confirmed.</summary>
    /// <param name="knowledge">What clients had observed when the query started.</param>
    public void OnLinearizableSearch(SearchRead read, LogPosition position, ClientKnowledge knowledge) =>
        _pendingResponseChecks.Enqueue(() =>
        {
            // A query is as of one entry, so it must not be older than any write that a client knows of.
            var knownIndex = knowledge.HighestIndex;
            if (read.Reply.Kind == ReplyKind.Error && IsCommitted(position) && position.Index < knownIndex)
            {
                position = GetCommittedPosition(knownIndex); // It has read only the catalog, which must be the same.
            }

            if (!IsCommitted(position) || position.Index < knownIndex)
            {
                Fail($"Linearizability: {read} is at {position}, which is uncommitted or misses entry {knownIndex}.");
            }

            CheckSearch("linearizable", read, GetState(position));
        });

    /// <summary>Checks a query on the visible state, in which lag can have exposed entries out of order.</summary>
    /// <param name="keys">The stored keys that the same command has found, each with the entry that wrote it.</param>
    public void OnLocalSearch(SearchRead read, List<(string StoredKey, LogPosition Position)> keys) =>
        _pendingResponseChecks.Enqueue(() => CheckSearch(
            "local",
            read,
            keys.Select(key => ExpectedDocument.Find(GetState(key.Position), read.Index!, key.StoredKey))
                .OfType<ExpectedDocument>()));

    /// <summary>Checks the result of a write to documents or indexes.</summary>
    /// <param name="read">The query that has ended its transaction, and must see all of its writes; or null.</param>
    public void OnSearchWriteResult(Machine machine, ulong commandId, SearchRead? read, WriteResult result) =>
        _pendingResponseChecks.Enqueue(() =>
        {
            world.Count($"search write {result.GetType().Name}");
            if (result is WriteResult.Success success)
            {
                var position = GetPosition(success);
                CheckWriteQuorum(machine, success);
                if (success.IsCommitted)
                {
                    _highestObservedIndex = Math.Max(_highestObservedIndex, position.Index);
                }

                if (read is not null)
                {
                    CheckSearch("transactional", read, GetState(position));
                }
            }
            else if (result is not WriteResult.Unknown)
            {
                CheckNeverLogged(commandId);
            }
        });

    private void CheckSearch(string kind, SearchRead read, ExpectedState state)
    {
        var index = SearchRead.FindIndex(state.Catalog, read.Database, read.IndexName);
        if (!Equals(index, read.Index))
        {
            Fail($"Index Consistency: the {kind} query {read} has used the index {read.Index} instead of {index}.");
        }

        CheckSearch(kind, read, index is null ? [] : ExpectedDocument.FindAll(state, index));
    }

    private void CheckSearch(string kind, SearchRead read, IEnumerable<ExpectedDocument> documents)
    {
        if (read.FindError(documents) is { } error)
        {
            Fail($"Index Consistency: the {kind} query {error}.");
        }

        if (read.Reply.Kind != ReplyKind.Error)
        {
            world.Count(read.Reply.For(isResp3: false).Items is [_] ? "search without a match" : $"{kind} search");
        }
        else if (read.Index is not null)
        {
            world.Count("search refused during a build");
        }
    }
}
