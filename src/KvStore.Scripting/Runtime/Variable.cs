namespace KvStore.Scripting;

/// <summary>Where a value came from, for an error message.</summary>
/// <param name="Kind"><c>local</c>, <c>global</c>, <c>upvalue</c>, <c>field</c> or <c>method</c>.</param>
/// <param name="Name">The name, or <c>?</c> for a field whose key is not a constant string.</param>
internal sealed record Variable(string Kind, string Name);
