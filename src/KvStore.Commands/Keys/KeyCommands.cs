using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that test, delete, rename, copy and move keys of any type.</summary>
internal static class KeyCommands
{
    private const string SameKey = "ERR source and destination objects are the same";

    public static DataCommand[] All { get; } =
    [
        new("exists", arity: -2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.Range(1, -1, KeyAccess.None), Exists),
        new("touch", arity: -2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.Range(1, -1, KeyAccess.None), Touch),
        new("type", arity: 2, ReadOnly | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.None), Type),
        new("del", arity: -2, Write, AclCategories.Keyspace, KeySpec.Range(1, -1, KeyAccess.Write), Del),
        new("unlink", arity: -2, Write | Fast, AclCategories.Keyspace,
            KeySpec.Range(1, -1, KeyAccess.Write), Del),
        new("rename", arity: 3, Write, AclCategories.Keyspace,
            KeySpec.Range(1, 2, KeyAccess.ReadWrite, KeyAccess.Write),
            (txn, request) => Rename(txn, request, replace: true)),
        new("renamenx", arity: 3, Write | Fast, AclCategories.Keyspace,
            KeySpec.Range(1, 2, KeyAccess.ReadWrite, KeyAccess.Write),
            (txn, request) => Rename(txn, request, replace: false)),
        new("copy", arity: -3, Write | DenyOom, AclCategories.Keyspace,
            KeySpec.Range(1, 2, KeyAccess.Read, KeyAccess.Write), Copy),
        new("move", arity: 3, Write | Fast, AclCategories.Keyspace, KeySpec.One(KeyAccess.ReadWrite), Move),
    ];

    /// <summary>
    /// Records <c>new</c> for an existing key that <c>RENAME</c>, <c>COPY</c> or <c>RESTORE</c> has replaced, as Redis
    /// does. The transaction itself records that event only for a key that was missing.
    /// </summary>
    /// <param name="old">What the key held before.</param>
    public static void NotifyIfRecreated(Transaction txn, ReadOnlyMemory<byte> key, in ReadResult old)
    {
        if (old.Value is not null)
        {
            txn.Notify(KeyspaceEventFlags.New, "new", key);
        }
    }

    /// <summary><c>EXISTS key [key ...]</c></summary>
    private static Reply Exists(Transaction txn, Arguments request)
    {
        txn.ExpectKeys(request);
        return request.Rest.Count(key => txn.Read(key.Span).Value is not null);
    }

    /// <summary><c>TOUCH key [key ...]</c>. As in Redis, it overrides <c>CLIENT NO-TOUCH</c>.</summary>
    private static Reply Touch(Transaction txn, Arguments request)
    {
        txn.ExpectKeys(request);
        var count = 0;
        foreach (var key in request.Rest.Where(key => txn.Read(key.Span).Value is not null))
        {
            txn.Touch(key.Span);
            count++;
        }

        return count;
    }

    /// <summary><c>TYPE key</c></summary>
    private static Reply Type(Transaction txn, Arguments request)
    {
        var stored = txn.Read(request[1].Span);
        return Reply.Status(stored.Value is null ? "none" : stored.Kind.Name);
    }

    /// <summary><c>DEL key [key ...]</c>, and its alias <c>UNLINK</c>.</summary>
    private static Reply Del(Transaction txn, Arguments request)
    {
        txn.ExpectKeys(request);
        return request.Rest.Count(txn.Delete);
    }

    /// <summary><c>COPY source destination [DB destination-db] [REPLACE]</c></summary>
    private static Reply Copy(Transaction txn, Arguments request)
    {
        var source = request[1];
        var destination = request[2];
        var options = request.ParseOptions(3, "REPLACE", "DB 1");
        var selected = txn.Database;
        var target = DatabaseCommands.ToDatabase(options.GetInteger("DB") ?? selected);
        CommandException.ThrowIf(target == selected && source.Span.SequenceEqual(destination.Span), SameKey);

        var stored = txn.Use(source.Span);
        if (stored.Value is null)
        {
            return 0;
        }

        txn.Select(target);
        var old = txn.ReadForUpdate(destination.Span);
        var isCopied = options.Has("REPLACE") || old.Value is null;
        if (isCopied)
        {
            txn.PutExisting(destination, StoredCollection.Copy(txn, source, stored));
            NotifyIfRecreated(txn, destination, old);
            txn.Notify(KeyspaceEventFlags.Generic, "copy_to", destination);
            txn.NotifyOverwritten(destination, old, stored.Type);
        }

        txn.Select(selected);
        return isCopied ? 1 : 0;
    }

    /// <summary><c>MOVE key db</c>. Like <c>RENAME</c>, it moves only the key's own row.</summary>
    private static Reply Move(Transaction txn, Arguments request)
    {
        var key = request[1];
        var selected = txn.Database;
        var target = DatabaseCommands.ToDatabase(request.GetInteger(2));
        CommandException.ThrowIf(target == selected, SameKey);

        var stored = txn.ReadForUpdate(key.Span);
        if (stored.Value is null)
        {
            return 0;
        }

        txn.Select(target);
        if (txn.ReadForUpdate(key.Span).Value is not null)
        {
            txn.Select(selected);
            return 0;
        }

        txn.Growth.HasMovedKey = true;
        txn.PutExisting(key, StoredCollection.WithSize(txn, key, stored));
        txn.Select(selected);
        txn.DeleteRow(key);
        txn.Notify(KeyspaceEventFlags.Generic, "move_from", key);
        txn.Select(target);
        txn.Notify(KeyspaceEventFlags.Generic, "move_to", key);
        txn.Select(selected);
        return 1;
    }

    /// <summary><c>RENAME key newkey</c>, and likewise <c>RENAMENX</c>.</summary>
    private static Reply Rename(Transaction txn, Arguments request, bool replace)
    {
        var source = request[1];
        var destination = request[2];
        var stored = txn.ReadForUpdate(source.Span);
        CommandException.ThrowIf(stored.Value is null, "ERR no such key");
        var old = txn.ReadForUpdate(destination.Span);
        if (source.Span.SequenceEqual(destination.Span) || (!replace && old.Value is not null))
        {
            return replace ? Reply.Ok : 0;
        }

        // Only the key's own row moves: a collection's elements are stored under its ID, not its name.
        txn.DeleteRow(source);
        txn.PutExisting(destination, StoredCollection.WithSize(txn, source, stored));
        NotifyIfRecreated(txn, destination, old);
        txn.Notify(KeyspaceEventFlags.Generic, "rename_from", source);
        txn.Notify(KeyspaceEventFlags.Generic, "rename_to", destination);
        txn.NotifyOverwritten(destination, old, stored.Type);
        return replace ? Reply.Ok : 1;
    }
}
