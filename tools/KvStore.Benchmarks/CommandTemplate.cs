namespace KvStore.Benchmarks;

/// <summary>The size of the keys in one half of the <see cref="CommandCatalog"/>.</summary>
/// <param name="Name">It ends the names of the keys and the workloads.</param>
/// <param name="Elements">The elements of each collection, and the number of string keys.</param>
/// <param name="TextBytes">The length of the string that stands for a whole value.</param>
internal sealed record InputSize(string Name, int Elements, int TextBytes);

/// <summary>Turns a line such as <c>HSET @hash field:? $; HLEN @hash</c> into random requests.</summary>
/// <remarks>
/// <list type="table">
/// <item><term><c>@name</c></term><description>The key of that name for this size.</description></item>
/// <item><term><c>name:?</c></term><description>A name with the number of a random element.</description></item>
/// <item><term><c>name:+</c></term><description>A new name, the same throughout a request.</description></item>
/// <item><term><c>?</c>, <c>#</c></term><description>A random element's number; their count.</description></item>
/// <item><term><c>%</c></term><description>A random offset in the long string.</description></item>
/// <item><term><c>?,?</c></term><description>A random longitude and latitude.</description></item>
/// <item><term><c>$</c>, <c>$$</c></term><description>A random element; a random long string.</description></item>
/// <item><term><c>{}</c></term><description>A JSON object of 1 kB, or as long as the long string.</description></item>
/// </list>
/// In any other argument, an underscore stands for a space.
/// </remarks>
internal static class CommandTemplate
{
    /// <summary>The size of an element.</summary>
    public const int ElementBytes = 20;

    private const string Position = "?,?";

    // With a million places, about ten lie within 10 km of each.
    private const int MaxDegrees = 50;

    /// <summary>Returns the action that writes one request.</summary>
    /// <param name="isWrite">Whether the request must go to the leader.</param>
    public static Action<RequestWriter> Compile(string template, InputSize size, bool isWrite)
    {
        var commands = Array.ConvertAll(template.Split("; "), command => command.Split(' '));
        var steps = commands.SelectMany(words => words.Skip(1).Select(CompileArgument).Prepend(Start(words))).ToArray();
        return request =>
        {
            var fresh = request.Random.Next();
            foreach (var step in steps)
            {
                step(request, fresh);
            }
        };

        Action<RequestWriter, int> Start(string[] words)
        {
            var count = words.Length - 1 + words.Count(Position);
            return isWrite
                ? (request, _) => request.WriteCommand(words[0], count)
                : (request, _) => request.Command(words[0], count);
        }

        Action<RequestWriter, int> CompileArgument(string word)
        {
            var name = $"{word.Trim('@', '?', '+', ':')}:{size.Name}";
            var text = word == "{}" ? CreateDocument(size.TextBytes) : word.Replace('_', ' ');
            return word switch
            {
                "?" => (request, _) => request.Number(request.Random.Next(size.Elements)),
                "#" => (request, _) => request.Number(size.Elements),
                "%" => (request, _) => request.Number(request.Random.Next(size.TextBytes)),
                "$" => (request, _) => request.RandomValue(ElementBytes),
                "$$" => (request, _) => request.RandomValue(size.TextBytes),
                Position => (request, _) => WritePosition(request),
                ['@', ..] => (request, _) => request.Text(name),
                [.., ':', '?'] => (request, _) => request.RandomName(name, size.Elements),
                [.., ':', '+'] => (request, fresh) => request.Name(name, fresh),
                _ => (request, _) => request.Text(text),
            };
        }
    }

    /// <summary>Returns a JSON object of about a length, but at least 1 kB, whose last member is <c>last</c>.</summary>
    public static string CreateDocument(int bytes)
    {
        const int MemberBytes = 50;
        var members = Enumerable.Range(0, Math.Max(bytes, 1_000) / MemberBytes)
            .Select(i => $"\"item{i:D6}\":{{\"name\":\"Item {i:D6}\",\"price\":{(i % 90) + 10}.5}}");
        return $"{{{string.Join(',', members)},\"last\":0}}";
    }

    /// <summary>Adds a random longitude and latitude.</summary>
    public static RequestWriter WritePosition(RequestWriter request) => request
        .Text($"{MaxDegrees * request.Random.NextDouble():0.00000}")
        .Text($"{MaxDegrees * request.Random.NextDouble():0.00000}");
}
