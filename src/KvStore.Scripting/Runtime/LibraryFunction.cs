using Lua;

namespace KvStore.Scripting;

/// <summary>A function that a library has registered with <c>redis.register_function</c>.</summary>
/// <param name="Flags">The flags that it declares, such as <c>no-writes</c>.</param>
public sealed record LibraryFunction(string Name, string? Description, IReadOnlyList<string> Flags)
{
    /// <summary>The Lua function that <c>FCALL</c> runs.</summary>
    internal LuaValue Callback { get; init; }
}
