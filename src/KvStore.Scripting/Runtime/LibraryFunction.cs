using Lua;

namespace KvStore.Scripting;

/// <summary>A function that a library has registered with <c>redis.register_function</c>.</summary>
/// <param name="Callback">The Lua function that <c>FCALL</c> runs.</param>
/// <param name="Flags">A subset of <see cref="ScriptHeader.KnownFlags"/>.</param>
internal sealed record LibraryFunction(string Name, LuaValue Callback, string? Description, string[] Flags);
