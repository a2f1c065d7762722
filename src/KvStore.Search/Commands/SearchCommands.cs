namespace KvStore.Search;

/// <summary>Declares the commands on search indexes.</summary>
public static class SearchCommands
{
    private const CommandFlags Adds = CommandFlags.Write | CommandFlags.DenyOom;

    // A cursor moves once the command has ended, so a transaction would read the same page twice. As a command that
    // needs no quorum, it waits for the earlier ones, and no refusal can take the place of its page.
    private const CommandFlags OnCursor = CommandFlags.NoMulti | CommandFlags.NoScript | CommandFlags.Stale;

    /// <summary>The declarations, for a <see cref="CommandTable"/>.</summary>
    public static DataCommand[] All { get; } =
    [
        Write("ft.create", arity: -2, Adds, IndexCommands.Create),
        Write("ft.alter", arity: -5, Adds, IndexCommands.Alter),
        Write("ft.dropindex", arity: -2, CommandFlags.Write, IndexCommands.Drop, AclCategories.Dangerous),
        Write("ft.aliasadd", arity: 3, Adds, IndexCommands.AddAlias),
        Write("ft.aliasupdate", arity: 3, Adds, IndexCommands.UpdateAlias),
        Write("ft.aliasdel", arity: 2, CommandFlags.Write, IndexCommands.DeleteAlias),
        Read("ft._list", arity: 1, IndexCommands.List),
        Read("ft.info", arity: 2, InfoCommand.Run),
        Read("ft.search", arity: -3, SearchCommand.Run),
        Read("ft.aggregate", arity: -3, AggregateCommand.Run),
        Read("ft.cursor", arity: -4, AggregateCommand.UseCursor, OnCursor),
    ];

    private static DataCommand Write(
        string name, int arity, CommandFlags flags, DataHandler handler, AclCategories more = AclCategories.None) =>
        new(name, arity, flags, AclCategories.Search | more, KeySpec.None, handler);

    private static KeyspaceCommand Read(
        string name, int arity, DataHandler handler, CommandFlags more = CommandFlags.None) =>
        new(name, arity, CommandFlags.ReadOnly | more, AclCategories.Search, handler);
}
