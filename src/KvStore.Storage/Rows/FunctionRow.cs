namespace KvStore.Storage;

/// <summary>
/// The first byte of the name of a row under <see cref="ElementRow.FunctionsId"/>. There can be an unused row at 2.
/// </summary>
public static class FunctionRow
{
    /// <summary>Precedes a library's name. The row holds its source.</summary>
    public const byte LibraryTag = 0;

    /// <summary>Precedes a function's name. The row holds the name of its library.</summary>
    public const byte FunctionTag = 1;
}
