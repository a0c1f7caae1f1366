# quoratectl export: begin
/app/007: "no"
/app/empty: ""
/app/json: '{"a": [1]}'
/app/lines: |
  one
   two
/app/é: " ü "
!!binary L2FwcC//: !!binary AP4=
# quoratectl export: end
