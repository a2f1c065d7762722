namespace KvStore.Scripting;

/// <summary>A function implemented in C# that Lua code can call.</summary>
/// <returns>The number of Lua results, as returned by <see cref="LuaCall.Return(Lua.LuaValue)"/>.</returns>
internal delegate int HostFunction(LuaCall call);
