using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Scripts;

/// <summary>
/// The libraries of functions. They stand among the rows of the state, so every node has them, also after a failover:
/// each library by its name, and for each function the name of its library.
/// </summary>
internal static class FunctionLibraries
{
    private const int FunctionsMax = 1_000;
    private const byte Library = 0;
    private const byte Function = 1;

    // It is written with each change of the others.
    private static readonly byte[] CountRow = RowOf(2, "");

    public static IEnumerable<(string Name, ReadOnlyMemory<byte> Source)> All(Transaction keys) =>
        Scan(keys, Library).Select(row => (Encoding.UTF8.GetString(row.Name.Span), row.Value));

    /// <summary>The functions that there are, in small letters, each with the name of its library.</summary>
    public static Dictionary<string, string> Functions(Transaction keys) => Scan(keys, Function)
        .ToDictionary(row => Encoding.UTF8.GetString(row.Name.Span), row => Encoding.UTF8.GetString(row.Value.Span));

    /// <summary>The source of the library that has a function; null when none has.</summary>
    /// <param name="name">In capitals or not.</param>
    public static ReadOnlyMemory<byte>? FindByFunction(Transaction keys, string name) =>
        keys.Read(RowOf(Function, name.ToLowerInvariant())).Value is { } library
            ? keys.Read(RowOf(Library, Encoding.UTF8.GetString(library.Span))).Value : null;

    /// <summary>Adds libraries: all of them, or none.</summary>
    /// <param name="replaces">Whether they may take the place of others with their names.</param>
    /// <param name="isAlone">Whether all others go.</param>
    /// <returns>Their names.</returns>
    /// <exception cref="CommandException">One is none, or what it has is there already.</exception>
    public static List<string> Add(
        Transaction keys, List<ReadOnlyMemory<byte>> sources, bool replaces, bool isAlone = false)
    {
        var before = Functions(keys);
        var functions = isAlone ? [] : new Dictionary<string, string>(before);
        var names = sources.ConvertAll(source =>
        {
            var library = Script.GetOrCompile(source.Span, keys, isLibrary: true);
            CommandException.ThrowIf(
                Remove(functions, library.Name) && !replaces, $"ERR Library '{library.Name}' already exists");
            var named = ScriptEngine.LoadLibrary(library, keys).ConvertAll(function => function.Name);
            CommandException.ThrowIf(named.Count == 0, "ERR No functions registered");
            foreach (var name in named)
            {
                CommandException.ThrowIf(
                    !functions.TryAdd(name.ToLowerInvariant(), library.Name), $"ERR Function {name} already exists");
            }

            return library.Name;
        });
        CommandException.ThrowIf(functions.Count > FunctionsMax, $"ERR there can be {FunctionsMax} functions at most");
        Save(keys, before, functions);
        foreach (var (name, source) in names.Zip(sources))
        {
            keys.PutRow(RowOf(Library, name), source, DataType.String);
        }

        return names;
    }

    /// <returns>Whether it was there.</returns>
    public static bool Delete(Transaction keys, string name)
    {
        var before = Functions(keys);
        var functions = new Dictionary<string, string>(before);
        if (!Remove(functions, name))
        {
            return false;
        }

        Save(keys, before, functions);
        return true;
    }

    public static void Clear(Transaction keys) => Save(keys, Functions(keys), []);

    private static bool Remove(Dictionary<string, string> functions, string library)
    {
        var own = functions.Where(function => function.Value == library).Select(function => function.Key).ToList();
        own.ForEach(name => functions.Remove(name));
        return own.Count > 0;
    }

    private static void Save(Transaction keys, Dictionary<string, string> before, Dictionary<string, string> now)
    {
        keys.RequireFormat(format: 1);
        foreach (var row in before.Keys.Except(now.Keys).Select(name => RowOf(Function, name))
            .Concat(before.Values.Except(now.Values).Select(name => RowOf(Library, name))))
        {
            keys.DeleteRow(row);
        }

        foreach (var (name, library) in now.Except(before))
        {
            keys.PutRow(RowOf(Function, name), Encoding.UTF8.GetBytes(library), DataType.String);
        }

        keys.PutRow(CountRow, Encoding.ASCII.GetBytes($"{now.Count}"), DataType.String);
    }

    private static IEnumerable<(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value)> Scan(
        Transaction keys, byte kind) =>
        keys.Scan(CountRow, ElementRow.GetRange(ElementRow.FunctionsId, [kind]))
            .Select(row => (ElementRow.GetElement(row.Key)[1..], row.Value));

    private static byte[] RowOf(byte kind, string name) =>
        ElementRow.CreateKey(ElementRow.FunctionsId, [kind, .. Encoding.UTF8.GetBytes(name)]);
}
