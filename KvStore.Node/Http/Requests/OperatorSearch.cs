using KvStore.Client;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>Runs an <c>FT.SEARCH</c> for a page of keys, as the operator, who may read them all.</summary>
internal sealed class OperatorSearch(byte[] index, string query, long offset, CancellationToken aborted) : ISearchCaller
{
    private const int MaxDefinitionBytes = 1_000;
    private const int TimeoutMs = 10_000;

    /// <summary>Why the last <see cref="Run"/> has failed; or null.</summary>
    public string? Error { get; private set; }

    bool IDataCaller.CanFlush => false;

    long IDataCaller.ClientMemoryBytes => 0;

    /// <summary>Returns the indexes of the selected database.</summary>
    public static List<IndexListing> ListIndexes(Transaction txn) =>
    [
        .. from index in txn.Catalog.Indexes
           where index.Namespace == txn.Namespace
           let words = index.Arguments.SelectMany(argument => argument.Prepend((byte)' ')).Skip(1)
           let definition = Encoding.UTF8.GetString([.. words.Take(MaxDefinitionBytes)])
           select new IndexListing(index.Name.ToByteArray(), definition, index.IsBuilding),
    ];

    /// <summary>Returns the number of matches, and the keys of the page.</summary>
    public (long Total, IEnumerable<ReadOnlyMemory<byte>> Keys) Run(Transaction txn)
    {
        var options = $"NOCONTENT DIALECT 2 TIMEOUT {TimeoutMs} LIMIT {offset} {DataPages.MaxCount}".Split(' ');
        var request = Arguments.Create(
            ["ft.search"u8.ToArray(), index, .. options.Prepend(query).Select(Encoding.UTF8.GetBytes)]);
        var command = (DataCommand)BuiltInCommands.Table.Find(request[0].Span)!;
        txn.Caller = this;
        var reply = HandlerLimits.Run(command.Handler, txn, request).For(isResp3: false);
        Error = reply.Kind == ReplyKind.Error ? $"{reply.ToText().TrimEnd('.')}." : null;
        return reply.Items is [var total, .. var keys] ? (total.Number, keys.Select(key => key.Text)) : (0, []);
    }

    void ICommandCaller.ThrowIfAborted(long steps)
    {
        if (aborted.IsCancellationRequested)
        {
            throw new ExecutionAbortedException("ERR The client has left.");
        }
    }

    string ICommandCaller.GetInfo(Transaction txn, IReadOnlySet<string> sections) => throw new NotSupportedException();

    bool IDataCaller.CanReadAllKeys(Arguments request, Transaction txn) => true;

    bool ISearchCaller.CanAccessPrefix(
        Arguments request, ReadOnlyMemory<byte> prefix, KeyAccess access, Transaction txn) => access == KeyAccess.Read;

    Func<ReadOnlyMemory<byte>, bool> ISearchCaller.CreateKeyFilter(Arguments request, Transaction txn) => _ => true;

    // Only cursors need these.
    string ISearchCaller.DescribeUser() => throw new NotSupportedException();

    void ISearchCaller.Defer(Transaction txn, Action effect) => throw new NotSupportedException();
}
