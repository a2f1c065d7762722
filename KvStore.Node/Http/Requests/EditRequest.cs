using KvStore.Client;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// A parsed <see cref="DataEdit"/>. It runs as Redis commands, and so has their checks, limits and keyspace events.
/// </summary>
internal sealed class EditRequest(int database, byte[] key, Arguments[] commands, Precondition? precondition)
{
    public byte[] Key => key;

    /// <summary>Why the last <see cref="Execute"/> refused to write; or null.</summary>
    public ApiProblem? Failure { get; private set; }

    /// <summary>Parses <c>POST /admin/data/value</c>.</summary>
    /// <exception cref="ApiException">The request is invalid.</exception>
    public static async Task<EditRequest> ReadAsync(HttpContext context, int database)
    {
        var body = await JsonBody.ReadAsync<Body>(context);
        var errors = new FieldErrors();
        var key = errors.RequireBytes("key", body.Key, body.KeyBase64);
        var name = errors.RequireBytes("name", body.Name, body.NameBase64);
        var value = errors.RequireBytes("value", body.Value, body.ValueBase64);
        Arguments[] commands = (body.Operation, body.Type) switch
        {
            (DataEdit.Delete, _) => [Create("del")],
            (DataEdit.Expire, _) when value is [] => [Create("persist")],
            (DataEdit.Expire, _) => [Create("pexpire", ToMilliseconds(value, errors))],
            (DataEdit.Put, KeyTypes.Text) => [Create("set", value, "KEEPTTL"u8.ToArray())],
            (DataEdit.Put, KeyTypes.Json) => [Create("json.set", "$"u8.ToArray(), value)],
            (DataEdit.Put, KeyTypes.Hash) => [Create("hsetex", [.. Words("KEEPTTL FIELDS 1"), name, value])],
            (DataEdit.Put, KeyTypes.List) => [name is [] ? Create("rpush", value) : Create("lset", name, value)],
            (DataEdit.Put, KeyTypes.Set) => [Create("sadd", name)],
            (DataEdit.Put, KeyTypes.SortedSet) => [Create("zadd", value, name)],
            (DataEdit.Put, KeyTypes.Stream) => [Create("xadd", "*"u8.ToArray(), name, value)],
            (DataEdit.Remove, KeyTypes.Hash) => [Create("hdel", name)],
            (DataEdit.Remove, KeyTypes.List) => RemoveFromList(Guid.NewGuid().ToByteArray()),
            (DataEdit.Remove, KeyTypes.Set) => [Create("srem", name)],
            (DataEdit.Remove, KeyTypes.SortedSet) => [Create("zrem", name)],
            (DataEdit.Remove, KeyTypes.Stream) => [Create("xdel", name)],
            _ => [],
        };
        if (key.Length > Limits.MaxKeyBytes)
        {
            errors.Add("key_base64", $"has {key.Length} bytes, and the limit is {Limits.MaxKeyBytes}.");
        }

        if (commands is [])
        {
            errors.Add("operation", "must be delete, expire, put with a type, or remove with a collection's.");
        }

        var precondition = Precondition.Read(body.IfMatch, body.IfNoneMatch, errors);
        errors.ThrowIfAny();
        return new EditRequest(database, key, commands, precondition);

        Arguments Create(string command, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments) =>
            Arguments.Create([Encoding.UTF8.GetBytes(command), key, .. arguments]);

        // Redis has no command that removes an element by its index.
        Arguments[] RemoveFromList(byte[] marker) =>
            [Create("lset", name, marker), Create("lrem", "1"u8.ToArray(), marker)];

        static IEnumerable<byte[]> Words(string text) => text.Split(' ').Select(Encoding.UTF8.GetBytes);
    }

    /// <summary>Adds the writes to the transaction, unless the precondition or a command fails.</summary>
    public void Execute(Transaction txn)
    {
        Failure = null;
        var reply = HandlerLimits.Run(RunCommands, txn, request: default);
        if (reply.Kind == ReplyKind.Error)
        {
            txn.DiscardWrites();
            Failure = ApiProblem.Unprocessable($"{reply.ToText().TrimEnd('.')}. Nothing was written.");
        }
    }

    private static byte[] ToMilliseconds(byte[] text, FieldErrors errors)
    {
        if (TtlText.ParseSeconds(Encoding.UTF8.GetString(text)) is not { } seconds)
        {
            errors.Add("value", $"must be a TTL {TtlText.Rule}");
            return [];
        }

        return Encoding.ASCII.GetBytes(((long)(1000 * seconds)).ToString(CultureInfo.InvariantCulture));
    }

    private Reply RunCommands(Transaction txn, Arguments _)
    {
        txn.Select(database);
        var current = Precondition.WithVersion(txn, txn.Read(key));
        if (precondition?.IsSatisfiedBy(current, txn.Catalog.Slots?.Self) == false)
        {
            Failure = Precondition.CreateFailure(key, current, txn.Catalog.Slots?.Self);
            return Reply.Null;
        }

        foreach (var request in commands)
        {
            var command = (DataCommand)BuiltInCommands.Table.Find(request[0].Span)!;
            if (command.Handler(txn, request) is { Kind: ReplyKind.Error } error)
            {
                return error;
            }
        }

        return Reply.Ok;
    }

    // A DataEdit, whose bytes can also be given as text.
    private sealed record Body(
        string? Operation, string? Type, Utf8Text? Key, Utf8Text? Name, Utf8Text? Value, string? IfMatch,
        string? IfNoneMatch, byte[]? KeyBase64, byte[]? NameBase64, byte[]? ValueBase64);
}
