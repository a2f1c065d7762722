namespace KvStore.Storage;

/// <summary>A command was used on a key that holds a different data type (Redis's <c>WRONGTYPE</c> error).</summary>
public sealed class WrongTypeException() : Exception("The key holds a value of a different type.");
