using System.CommandLine;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary>A command without subcommands. It runs, and prints its result as text or as JSON.</summary>
internal abstract class LeafCommand : CliCommand
{
    private readonly Option<bool> _json = new("--json") { Description = "Print the result as JSON." };

    protected LeafCommand(string name, string description, CliContext context)
        : base(name, description)
    {
        Context = context;
        Options.Add(_json);
        SetAction(async (parsed, cancellationToken) =>
        {
            Parsed = parsed;
            return (int)await ExecuteAsync(cancellationToken);
        });
    }

    /// <summary>What the exit codes mean for this command. Its help ends with them.</summary>
    public SortedDictionary<ExitCode, string> ExitCodes { get; } = new() { [ExitCode.Usage] = "Invalid usage." };

    protected CliContext Context { get; }

    /// <summary>The command line, from the moment that the command executes. An instance serves a single run.</summary>
    protected ParseResult Parsed { get; private set; } = null!;

    protected bool IsJson => Parsed.GetValue(_json);

    protected abstract Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken);

    /// <summary>Adds a command's own options, which its help lists before those of its base class.</summary>
    protected void AddOptions(params Option[] options)
    {
        foreach (var (position, option) in options.Index())
        {
            Options.Insert(position, option);
        }
    }

    /// <summary>Adds a positional argument that does not swallow a mistyped option as its value.</summary>
    /// <param name="readsStandardInput">Whether the argument can be <c>-</c>.</param>
    protected void AddPositional(Argument argument, bool readsStandardInput = false)
    {
        argument.Validators.Add(result =>
        {
            if (result.Tokens.FirstOrDefault(token => token.Value is ['-', _, ..]) is { Value: var option })
            {
                result.AddError($"Unrecognized option '{option}'.{SuggestFor(option)}");
            }
            else if (!readsStandardInput && result.Tokens.Any(token => token.Value == InputFile.StandardInput))
            {
                result.AddError($"<{argument.Name}> cannot be '-' for standard input or output. Give it a name.");
            }
        });
        Arguments.Add(argument);
    }

    /// <summary>Makes it a usage error to give both options.</summary>
    protected void RejectTogether(Option first, Option second) => Validators.Add(result =>
    {
        if (result.GetResult(first) is { Implicit: false } && result.GetResult(second) is { Implicit: false })
        {
            result.AddError($"Specify either {first.Name} or {second.Name}, not both.");
        }
    });

    /// <summary>Prints a result as JSON if <c>--json</c> is given, and otherwise prints the lines of text.</summary>
    protected void WriteResult<T>(T result, params string[] lines) =>
        WriteResult(result, (output, _) => Array.ForEach(lines, output.WriteLine));

    protected void WriteResult<T>(T result, Action<TextWriter, T> writeText)
    {
        if (IsJson)
        {
            Context.WriteJson(result);
        }
        else
        {
            writeText(Context.Output, result);
        }
    }
}
