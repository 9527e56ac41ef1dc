package value

// Priority is a rule that assigns a priority to matching messages.
type Priority struct {
	Name     string `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the priority rule"`
	If       string `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the messages that get this priority. Variables: ~client~, ~sender~, ~message~, ~header~"`
	Priority int    `yaml:"priority" default:"0" min:"-9" max:"9" preview:"evaluated" doc:"Delivery priority. Higher values are delivered first"`
}
