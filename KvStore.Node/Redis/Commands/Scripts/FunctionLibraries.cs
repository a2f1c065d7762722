using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using static KvStore.Storage.FunctionRow;

namespace KvStore.Node.Redis;

/// <summary>
/// The stored function libraries. They are rows of the state machine, so they are replicated and survive a failover:
/// one row per library with its source, and one row per function with the name of its library.
/// </summary>
internal static class FunctionLibraries
{
    private const int IndexEntriesPerStep = 100;

    public static IEnumerable<(string Name, ReadOnlyMemory<byte> Source)> GetAll(Transaction txn) =>
        Scan(txn, LibraryTag);

    /// <summary>Returns the library name of each function, keyed by the function's name in lower case.</summary>
    public static Dictionary<string, string> ReadFunctionIndex(Transaction txn) =>
        Scan(txn, FunctionTag).ToDictionary(row => row.Name, row => Encoding.UTF8.GetString(row.Value.Span));

    /// <summary>Returns the source of the library that defines a function, or null if none does.</summary>
    /// <param name="functionName">The name, in any case.</param>
    public static ReadOnlyMemory<byte>? FindSourceByFunction(Transaction txn, string functionName)
    {
        var rows = OpenRows(txn);
        return rows.Find(CreateRowKey(FunctionTag, functionName.ToLowerInvariant())) is { } function
            ? rows.Find([LibraryTag, .. function.Value.Span])?.Value
            : null;
    }

    /// <summary>Adds libraries atomically.</summary>
    /// <param name="replace">Whether a library may replace an existing one with the same name.</param>
    /// <param name="deleteOthers">Whether all existing libraries are deleted first.</param>
    /// <returns>The names of the libraries.</returns>
    /// <exception cref="CommandException">A library is invalid, or its name or a function's name is in use.</exception>
    public static List<string> Add(
        Transaction txn, List<ReadOnlyMemory<byte>> sources, bool replace, bool deleteOthers = false)
    {
        // Only the removal of a library needs the whole index, which has no order by library.
        var rows = OpenRows(txn);
        var names = sources.ConvertAll(source => Script.GetLibraryName(source.Span));
        var removesAny = deleteOthers || names.Exists(name => rows.Find(CreateRowKey(LibraryTag, name)) is not null);
        var oldIndex = removesAny ? ReadFunctionIndex(txn) : [];
        var newIndex = deleteOthers ? [] : new Dictionary<string, string>(oldIndex);
        foreach (var source in sources)
        {
            var library = Script.GetOrCompile(source.Span, txn, isLibrary: true);
            AddToIndex(txn, newIndex, library, replace, isWholeIndex: removesAny);
        }

        WriteIndex(txn, oldIndex, newIndex);
        foreach (var (name, source) in names.Zip(sources))
        {
            rows.Put(CreateRowKey(LibraryTag, name), source);
        }

        txn.Growth.HasAddedCode = true;
        return names;
    }

    /// <summary>Deletes a library, and returns whether it existed.</summary>
    public static bool Delete(Transaction txn, string libraryName)
    {
        var oldIndex = ReadFunctionIndex(txn);
        var newIndex = new Dictionary<string, string>(oldIndex);
        if (!RemoveFromIndex(newIndex, libraryName))
        {
            return false;
        }

        WriteIndex(txn, oldIndex, newIndex);
        return true;
    }

    public static void Clear(Transaction txn) => WriteIndex(txn, ReadFunctionIndex(txn), []);

    // Runs the library's source to learn which functions it registers.
    private static void AddToIndex(
        Transaction txn, Dictionary<string, string> index, Script library, bool replace, bool isWholeIndex)
    {
        txn.Budget.Steps += 1 + (index.Count / IndexEntriesPerStep);
        var existed = RemoveFromIndex(index, library.Name);
        CommandException.ThrowIf(existed && !replace, $"ERR Library '{library.Name}' already exists");

        var functions = ScriptEngine.LoadLibrary(library, txn);
        CommandException.ThrowIf(functions.Count == 0, "ERR No functions registered");
        foreach (var function in functions)
        {
            CommandException.ThrowIfOverLimit(
                "ERR the function name is too long", function.Name.Length, Limits.MaxNameBytes);
            var name = function.Name.ToLowerInvariant();
            if (!index.TryAdd(name, library.Name)
                || (!isWholeIndex && OpenRows(txn).Find(CreateRowKey(FunctionTag, name)) is not null))
            {
                throw new CommandException($"ERR Function {function.Name} already exists");
            }
        }
    }

    // Every library has at least one function, so the result also says whether the library existed.
    private static bool RemoveFromIndex(Dictionary<string, string> index, string libraryName)
    {
        var functionNames = index.Where(pair => pair.Value == libraryName).Select(pair => pair.Key).ToList();
        functionNames.ForEach(name => index.Remove(name));
        return functionNames.Count > 0;
    }

    // Writes the difference between two parts of the index, and deletes each library that has no functions left.
    private static void WriteIndex(
        Transaction txn, Dictionary<string, string> oldIndex, Dictionary<string, string> newIndex)
    {
        var rows = OpenRows(txn);
        foreach (var functionName in oldIndex.Keys.Except(newIndex.Keys))
        {
            rows.Delete(CreateRowKey(FunctionTag, functionName));
        }

        foreach (var libraryName in oldIndex.Values.Except(newIndex.Values))
        {
            rows.Delete(CreateRowKey(LibraryTag, libraryName));
        }

        foreach (var (functionName, libraryName) in newIndex.Except(oldIndex))
        {
            rows.Put(CreateRowKey(FunctionTag, functionName), Encoding.UTF8.GetBytes(libraryName));
        }
    }

    private static IEnumerable<(string Name, ReadOnlyMemory<byte> Value)> Scan(Transaction txn, byte tag) =>
        OpenRows(txn).Scan(KeyRange.WithPrefix((byte[])[tag]))
            .Select(row => (Encoding.UTF8.GetString(row.Key.Span[1..]), row.Value));

    private static OrderedRows OpenRows(Transaction txn) => txn.OpenReservedRows(ElementRow.FunctionsId);

    private static byte[] CreateRowKey(byte tag, string name) => [tag, .. Encoding.UTF8.GetBytes(name)];
}
