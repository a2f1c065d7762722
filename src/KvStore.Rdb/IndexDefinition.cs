using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>A search index. No RDB file has one in a form that another server could use.</summary>
/// <param name="Arguments">What follows the name in <c>FT.CREATE</c>; empty if that is not known.</param>
public sealed record IndexDefinition(
    int Database,
    ReadOnlyMemory<byte> Name,
    IReadOnlyList<ReadOnlyMemory<byte>> Arguments,
    IReadOnlyList<ReadOnlyMemory<byte>> Aliases)
{
    /// <summary>Returns the indexes of all databases.</summary>
    internal static IEnumerable<IndexDefinition> FindAll(DatabaseCatalog catalog) => catalog.Indexes.Select(
        index => new IndexDefinition(
            catalog.FindDatabase(index.Namespace)!.Value,
            index.Name.Memory,
            [.. index.Arguments.Select(argument => argument.Memory)],
            [.. index.Aliases.Select(alias => alias.Memory)]));

    /// <summary>Decodes the result of <see cref="ToReply"/>.</summary>
    /// <exception cref="RdbException">The reply is no definition.</exception>
    internal static IndexDefinition Parse(Reply reply) =>
        reply.Items is [var database, var name, { Items: { } arguments }, { Items: { } aliases }, ..]
            ? new(
                (int)database.Number,
                name.Text,
                [.. arguments.Select(argument => argument.Text)],
                [.. aliases.Select(alias => alias.Text)])
            : throw new RdbException();

    internal Reply ToReply() => new Reply[]
    {
        Database,
        Name,
        Reply.Array(Arguments.Select(argument => (Reply)argument)),
        Reply.Array(Aliases.Select(alias => (Reply)alias)),
    };
}
