using Lua;

namespace KvStore.Scripting;

/// <summary>A <see cref="HostFunction"/> that keeps values of a script alive, such as an iterator.</summary>
internal sealed class HostClosure(string name, HostFunction body, params LuaValue[] captured)
    : LuaFunction(name, LuaFactory.WithCharge(body))
{
    /// <summary>The values that the body refers to.</summary>
    public ReadOnlySpan<LuaValue> Captured => captured;
}
